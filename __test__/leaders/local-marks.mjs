// The marks of a model without a server.
import { test } from "node:test"
import assert from "node:assert/strict"
import { Mutex } from "../../index.mjs"
import inspector from "../../lib/inspector.js"
import { fresh, manager } from "../support/manager/world.mjs"
import { scaled } from "../support/scale.mjs"

const PERIOD = { at: new Date(1000) }

function longestName (url) {
    for (let length = 4096; ; length--) {
        try {
            return new Mutex(url, { name: "n".repeat(length) }).id
        }
        catch (error) {
            assert.match(error.message, /too long/)
        }
    }
}

/** By default, `count` is more than the 1,000 jobs that a manager claims at a time. */
export function localMarks (model, url, count = scaled(1200, 10_000)) {
    const world = { url: () => url }

    test(`${model}: ${count} jobs run at the same time, each once`, async (t) => {
        const locks = manager(t, world), names = Array.from({ length: count }, () => fresh())
        let begun = 0, finish
        const allBegun = new Promise((resolve) => { finish = resolve })
        await Promise.all(names.map((name) => locks.once(name, PERIOD, () => ++begun === count ? finish() : allBegun)))
        const again = await Promise.all(names.map((name) => locks.once(name, PERIOD, assert.fail)))
        assert.deepEqual([ begun, new Set(again.map(({ reason }) => reason)) ], [ count, new Set([ "done" ]) ])
    })

    test(`${model}: the longest names have marks of their own, which can be cleared`, async (t) => {
        const locks = manager(t, world), name = longestName(url)
        const run = () => Promise.all([ name, name.replace(/.$/, "x") ].map(async (each) => (await locks.once(each, PERIOD, () => {})).ran))
        assert.deepEqual([ await run(), await run() ], [ [ true, true ], [ false, false ] ])
        await inspector.withInspector({ url, name }, (opened) => opened.resetMark())
        assert.deepEqual(await run(), [ true, false ])
    })
}
