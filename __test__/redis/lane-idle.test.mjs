// The express lane's connection lasts as long as it is used.
import { expire, restore, running } from "../model/manual-timers.mjs"
import assert from "node:assert/strict"
import { test } from "node:test"
import { opened } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { redis } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { lines, warm } from "./lane.mjs"

restore()
watchLeaks()

test("a connection is closed if it was not used between two looks, and its timer ends with it", async (t) => {
    const server = await redis(t, { params: { ttl: 600, connect_timeout: 120 } })
    const mutex = await opened(t, server.url("foo"))
    const ids = async () => (await lines(server)).map(({ id }) => id)
    await warm(mutex)
    const first = await ids()
    running().forEach(expire)
    await warm(mutex)
    running().forEach(expire)
    assert.deepEqual(await ids(), first)
    running().forEach(expire)
    await waitFor(async () => (await ids()).length === 0, { what: "the connection to close" })
    await warm(mutex)
    await mutex.close()
    assert.deepEqual(running(), [])
})
