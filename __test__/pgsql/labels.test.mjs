// One session has one name, and holds many locks.
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { freshId, opened } from "../support/world.mjs"
import { manager } from "./managers.mjs"
import { postgres, waitFor } from "./patient.mjs"

const server = await postgres(after, { database: "postgres" })
const labelsOf = (locks, ...names) => Promise.all(names.map(async (name) => (await locks.leader(name)).label))

test("a leader keeps its label while its other locks come and go", async (t) => {
    const [ locks, outside ] = [ manager(t, server, {}, { label: "web-1" }), manager(t, server) ]
    const [ before, leader, record ] = [ freshId(), freshId(), freshId() ]
    const earlier = await locks.lock(before)
    await locks.lock(leader)
    assert.deepEqual(await locks.withLock(record, () => labelsOf(outside, before, leader, record)), [ "web-1", "web-1", "web-1" ])
    await earlier.release()
    await locks.semaphore(record, { permits: 2 }).withLock(() => {})
    assert.deepEqual(await labelsOf(outside, leader), [ "web-1" ])
})

test("of different labels on one session, the oldest shows, and only for its own lock", async (t) => {
    const outside = manager(t, server), names = [ freshId(), freshId(), freshId() ], holds = []
    for (const [ at, label ] of [ "first", undefined, "third" ].entries())
        holds.push(await (await opened(t, server.url(names[at]), { label })).lock())
    assert.deepEqual(await labelsOf(outside, ...names), [ "first", undefined, undefined ])
    await holds[0].release()
    await waitFor(async () => (await outside.leader(names[2])).label === "third", { what: "the next label" })
    assert.deepEqual(await labelsOf(outside, names[1]), [ undefined ])
})
