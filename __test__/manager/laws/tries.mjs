// The further laws of a call with `ifAvailable`, on the test server.
import assert from "node:assert/strict"
import { test } from "node:test"
import { FAKE } from "./scenes.mjs"

export function lawsOfTries (way) {
    test("a busy lock gives null without any time passing, also beyond maxPending and with detectDeadlocks", async (t) => {
        const { call, hold } = await FAKE.setUp(t, way, { timeout: 1000, maxPending: 1, detectDeadlocks: true })
        await hold()
        assert.deepEqual(await Promise.all([ 1, 2, 3 ].map(() => call({}, assert.fail))), [ null, null, null ])
    })

    test("an outage rejects, and does not read as a busy lock", async (t) => {
        const { call, server } = await FAKE.setUp(t, way)
        server.disconnect()
        await assert.rejects(call({}, assert.fail), { code: "ERR_CONNECT" })
        server.reconnect()
    })
}
