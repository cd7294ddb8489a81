// A service with mongoose, in three processes, on a replica set whose primary changes.
import assert from "node:assert/strict"
import { once } from "node:events"
import { request } from "node:http"
import { text } from "node:stream/consumers"
import { test } from "node:test"
import { startChild, waitFor } from "../support/children.mjs"
import { mongodb } from "../support/servers.mjs"

const PATIENT = { timeout: 180_000 }

async function startCopy (t, server) {
    const env = { MONGODB_URI: server.uri({ retryWrites: true, w: "majority" }) }
    const child = await startChild(t, new URL("./mongoose-copy.mjs", import.meta.url), [], { env })
    const { port } = await child.message("listening", PATIENT)
    async function post (path) {
        const [ response ] = await once(request({ host: "127.0.0.1", port, path, method: "POST", agent: false }).end(), "response")
        const body = await text(response)
        assert.equal(response.statusCode, 200, body)
        return JSON.parse(body)
    }
    return { child, post }
}

test("a counter stays exact and each job runs once, through a step-down, a killed primary and SIGTERM", async (t) => {
    const server = await mongodb(t, { nodes: 3, password: true })
    const stored = async (collection) => (await server.admin.command({ find: collection })).cursor.firstBatch
    await server.admin.command({ insert: "counters", documents: [ { _id: "orders", value: 0 } ] })
    const copies = await Promise.all([ 1, 2, 3 ].map(() => startCopy(t, server))), counts = []
    const inAll = (work) => Promise.all(copies.map(work))

    /** During `event`, one copy is between its read and its write, and the others wait for the lock. */
    async function countThrough (holder, event) {
        const paused = holder.post("/count?pause")
        await holder.child.message("paused", PATIENT)
        const others = copies.filter((copy) => copy !== holder), waiting = others.map(({ post }) => post("/count"))
        // After a failover, the query may fail with the status 500.
        await waitFor(async () => new Set(await holder.post("/waiting")).size === others.length,
            { ...PATIENT, retryAssertions: true, what: "the others to queue" })
        await event()
        await holder.child.send("continue")
        counts.push(...await Promise.all([ paused, ...waiting ]))
    }

    async function reportThrough (day, event) {
        const [ ran ] = await Promise.all([ inAll(({ post }) => post(`/report/${day}`)), inAll(({ child }) => child.message("due", PATIENT)).then(event) ])
        return ran.filter(Boolean).length
    }

    const countFreely = () => inAll(async ({ post }) => counts.push(...await Promise.all(Array.from({ length: 10 }, () => post("/count")))))

    assert.equal(await reportThrough("2024-01-01"), 1)
    await countThrough(copies[0], () => server.stepDown())
    assert.equal(await reportThrough("2024-01-01"), 0)
    await countFreely()

    await countThrough(copies[1], async () => {
        await (await server.primary()).kill()
        // The set has no primary until all copies have called once().
        assert.equal(await reportThrough("2024-01-02", () => server.elect()), 1)
    })
    await countFreely()

    await countThrough(copies[2], () => inAll(({ child }) => {
        process.kill(child.pid, "SIGTERM")
        return child.message("closing", PATIENT)
    }))
    await inAll(({ child }) => child.success(PATIENT))

    assert.deepEqual(counts.sort((one, other) => one - other), Array.from({ length: 69 }, (_, at) => at + 1))
    assert.equal((await stored("counters"))[0].value, 69)
    assert.deepEqual((await stored("reports")).map(({ day }) => day).sort(), [ "2024-01-01", "2024-01-02" ])
    assert.deepEqual(await server.admin.traces(), [])
})
