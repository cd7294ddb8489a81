// Two releases call once() with the same name. Each scene runs twice, with the releases swapped.
import assert from "node:assert/strict"
import { freshId } from "../support/world.mjs"
import { managers } from "./releases.mjs"

const day = (number, more) => ({ at: new Date(Date.UTC(2020, 0, number)), ...more })

export const MARKS = {
    async "a period that one release has run is done for the other" (t, url, one, other) {
        for (const name of [ freshId(), `${freshId()} ä/{x}'`, freshId() + "n".repeat(3000) ]) {
            const [ first, second ] = await managers(t, url(), name, one, other), every = 1.5e12
            assert.deepEqual([ await first.once({ every }), await second.once({ every }) ], [ "ran", "done" ])
            assert.equal(await first.once(day(2)), "ran")
            assert.deepEqual([ await second.once(day(1)), await second.once(day(2)), await second.once(day(3)) ], [ "done", "done", "ran" ])
            assert.equal(await first.once(day(3)), "done")
        }
    },

    async "a running job keeps the other release out, and retry marks at its end" (t, url, one, other) {
        const [ first, second ] = await managers(t, url(), freshId(), one, other)
        await first.begin(day(1, { retry: true }))
        assert.deepEqual([ await second.once(day(1)), await second.once(day(2)) ], [ "running", "running" ])
        await first.finish()
        assert.deepEqual([ await second.once(day(1)), await second.once(day(2)) ], [ "done", "ran" ])
    },

    async "of simultaneous calls, exactly one runs" (t, url, one, other) {
        const members = await managers(t, url(), freshId(), one, other, one)
        for (let number = 1; number <= 20; number++) {
            const outcomes = await Promise.all(members.map((member) => member.once(day(number))))
            assert.equal(outcomes.filter((outcome) => outcome === "ran").length, 1, String(outcomes))
        }
    }
}
