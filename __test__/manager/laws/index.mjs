// Holds one way of calling (ways.mjs) against all laws, on one store (scenes.mjs).
import assert from "node:assert/strict"
import { describe, test } from "node:test"
import { lawsOfOptions } from "./effects.mjs"
import { lawsOfHolders } from "./holders.mjs"
import { lawsOfStops } from "./stops.mjs"
import { lawsOfTries } from "./tries.mjs"
import { lawsOfWaiters } from "./waiters.mjs"

export function laws (store, way) {
    if (way.isRefused)
        return test(`${way.title}: the pair is refused by the name of an option, and the holder is left alone`, async (t) => {
            const { call, hold, left } = await store.setUp(t, way), held = await hold()
            await assert.rejects(call({}, assert.fail), { code: /^ERR_INVALID_ARG_/, message: new RegExp(Object.keys(way.options).join("|")) })
            await left(1)
            await held.release()
        })
    describe(way.title, () => {
        lawsOfHolders(store, way)
        lawsOfOptions(store, way)
        lawsOfStops(store, way)
        if (way.waits)
            lawsOfWaiters(store, way)
        if (way.has("ifAvailable") && store.hasFakeClock)
            lawsOfTries(way)
    })
}
