"use strict"

const { runInThisContext } = require("node:vm")

/*
 * What there is once in the process, whatever realm this code runs in. A test runner gives each file of tests a realm of its own, where the global
 * `process` is a copy: its list of modules is old, and its events never come.
 */

const NativePromise = (async () => {})().constructor
const realGlobal = runInThisContext("globalThis")

module.exports = {
    process: runInThisContext("globalThis.process") ?? process,
    /** That of the language: a library that programs put in the place of the global `Promise` may give other results. */
    allSettled: (promises) => NativePromise.allSettled(promises),
    /** The global one of some test environments knows no reasons. */
    get AbortController () {
        return realGlobal.AbortController
    }
}
