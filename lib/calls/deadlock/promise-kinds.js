// @ts-check
"use strict"

/*
 * Tells which code can settle a promise, for the deadlock rule in returned.js. It reads the stack that was captured when the promise was created, because
 * nothing else distinguishes `new Promise()` from the promise of an async function.
 * This is the only file that depends on the names of V8's and Node.js's frames, so it also has `opensOutput()` for flows.js.
 *
 * | kind     | created by                                                         | settled by                  |
 * | function | the call of an async function or generator                         | that function               |
 * | await    | an `await`                                                         | the awaited promise         |
 * | derived  | then(), catch(), finally(), Promise.all(), race() and their kin    | the promises that it awaits |
 * | open     | `new Promise()`, the adoption of a foreign thenable, anything else | any code                    |
 *
 * A promise adopts a thenable when it is resolved with it; a foreign thenable is one that is not a native promise.
 * The promise of a nested request(), or of a nested call with `rejectOnLoss`, is of the kind "open", because the loss of its lock can settle it.
 */

const { capture } = require("../../messages/frames.js")

/**
 * @typedef {object} Pending
 * @property {{ stack?: unknown }} trace of its creation
 * @property {number} [target] the async id of the promise that it waits for
 * @property {boolean} [isResolved] whether it was resolved with a thenable, which may be `target`
 */

const HOOKS = /^node:internal\/(async|promise)_hooks$/, TASK_QUEUES = "node:internal/process/task_queues"
/** The methods of `Promise` whose result is settled only by the promises that they are given. */
const COMBINATORS = [ "all", "allSettled", "any", "race" ]
/** The methods of an async generator. While the promise of such a call is pending, the generator is suspended at an `await`, like an async function. */
const GENERATOR_METHODS = [ "next", "return", "throw" ]
/** How many frames to capture: up to five of Node.js's hooks, then the function that creates the promise, and that function's caller. */
const MAX_FRAMES = 7
/** What stdout and stderr may open. A terminal also listens for SIGWINCH. */
const OUTPUT_HANDLES = [ "PIPEWRAP", "TCPWRAP", "TTYWRAP", "SIGNALWRAP" ]
const OUTPUT_GETTER = /^getStd(out|err)$/, MAX_OUTPUT_FRAMES = 12

/** @param {Function} hook the running hook `init` */
const traceCreation = (hook) => capture({}, MAX_FRAMES, hook)

/**
 * @param {Pending["trace"]} trace
 * @returns {NodeJS.CallSite[]} from the creator outwards; none if the stack cannot be read
 */
function framesOf (trace) {
    const { value, writable = false } = Object.getOwnPropertyDescriptor(Error, "prepareStackTrace") ?? { writable: true }
    if (!writable || !Reflect.set(Error, "prepareStackTrace", (/** @type {Error} */ _, /** @type {unknown} */ frames) => frames))
        return []
    const { stack } = trace
    Error.prepareStackTrace = value
    // V8 appends an async frame for each function that awaits the running code. Such a function did not create the promise, so its frame is dropped.
    // From V8 14 on, these frames also appear in the microtask in which a promise adopts a thenable.
    return Array.isArray(stack) ? stack.filter((frame) => !frame.isAsync() && !HOOKS.test(frame.getFileName())) : []
}

/**
 * @param {Pending} promise
 * @returns {"function" | "await" | "derived" | "open"}
 */
function kindOf ({ trace, target, isResolved }) {
    const [ creator, caller ] = framesOf(trace)
    const name = creator?.getFunctionName() ?? ""
    // Tests whether JavaScript code created the promise, rather than a built-in function, whose frame has neither a file nor a line.
    // Both are tested, because code that eval() runs, as in a bundle for development, has a line but no file.
    if (creator?.getFileName() || creator?.getLineNumber())
        return isResolved ? "open" : target === undefined ? "function" : "await"
    // To adopt a native promise, the engine calls the built-in then() straight from the microtask queue.
    // To adopt a foreign thenable, it calls that thenable's own then(), which has a frame of its own in the stack.
    if (isResolved)
        return name === "then" && (!caller || caller.getFunctionName() === "runMicrotasks" || caller.getFileName() === TASK_QUEUES) ? "derived" : "open"
    if (GENERATOR_METHODS.includes(name))
        return "function"
    return name === "then" || COMBINATORS.includes(name) ? "derived" : "open"
}

/**
 * Whether Node.js is creating the new resource for `process.stdout` or `process.stderr`. False if the stack cannot be read.
 * @param {string} type of the resource
 * @param {Function} hook the running hook `init`
 */
function opensOutput (type, hook) {
    const isGetter = (/** @type {NodeJS.CallSite} */ frame) => OUTPUT_GETTER.test(frame.getFunctionName() ?? "") && frame.getFileName()?.startsWith("node:")
    return OUTPUT_HANDLES.includes(type) && framesOf(capture({}, MAX_OUTPUT_FRAMES, hook)).some(isGetter)
}

module.exports = { kindOf, opensOutput, traceCreation }
