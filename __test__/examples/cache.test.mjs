// examples/cache, run whole: two instances, with requests in flight at SIGTERM and at a kill, and with steps that fail.
import assert from "node:assert/strict"
import { test } from "node:test"
import { manager } from "../support/manager/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { redis } from "../support/servers.mjs"
import { onUnix } from "../support/systems.mjs"
import { waitFor } from "../support/waiting.mjs"
import { startService } from "./services.mjs"
import { standardUrl } from "./urls.mjs"

watchLeaks()

test("a burst beyond maxPending in two instances computes once, and is served through SIGTERM", onUnix, async (t) => {
    const url = standardUrl(await redis(t)), copies = await Promise.all([ 0, 1 ].map(() => startService(t, "cache-copy.mjs", url)))
    const count = (line) => copies.flatMap(({ child }) => child.stdout.split("\n")).filter((each) => each === line).length
    const lock = await manager(t, { url: () => url }).lock("report:42")
    const answers = Promise.all(copies.flatMap((copy) => Array.from({ length: 20 }, () => copy.send("GET", "/reports/42"))))
    await waitFor(() => count("asks for report:42") === 40, { timeout: 120_000, what: "all requests to miss the cache" })
    await copies[0].stop(() => lock.release())
    const [ first, ...others ] = await answers
    assert.deepEqual([ first.status, others ], [ 200, Array(39).fill(first) ])
    assert.deepEqual(await copies[1].send("GET", "/reports/42"), first)
    await copies[1].stop()
    assert.deepEqual([ count("computes report:42"), count("asks for report:42") ], [ 1, 40 ])
})

const titleAt = async (copy) => JSON.parse((await copy.send("GET", "/reports/42")).body).report.split(",")[0]
const rename = async (copy, title) => (await copy.send("PUT", "/reports/42", { title })).status

async function arm ({ child }, step, action) {
    await child.send({ step, action })
    await child.message("armed")
}

test("the cache is never stale", onUnix, async (t) => {
    const server = await redis(t), url = standardUrl(server), locks = manager(t, { url: () => url })
    const start = () => startService(t, "cache-copy.mjs", url), [ reader, writer ] = await Promise.all([ start(), start() ])
    const saved = () => server.admin.command("GET", "title:report:42")

    await t.test("a write waits for a fill that has read the old title, also through SIGTERM", async () => {
        await arm(reader, "before set report", "wait")
        const filled = titleAt(reader)
        await reader.child.message("waits")
        const renamed = rename(writer, "new")
        await waitFor(async () => (await locks.query()).pending.some(({ pid }) => pid === writer.child.pid), { timeout: 120_000, what: "the write to wait" })
        await writer.stop(() => reader.child.send("open"))
        assert.deepEqual([ await filled, await renamed, await titleAt(reader), await rename(reader, 7) ], [ "Untitled", 204, "new", 400 ])
    })

    for (const step of [ "before lock", "before del report", "after del report", "before set title", "after set title" ])
        await t.test(`a write fails ${step}`, async () => {
            await arm(reader, step, "fail")
            assert.deepEqual([ await rename(reader, step), await titleAt(reader) ], [ 500, await saved() ])
        })

    for (const step of [ "before get report", "before lock", "before get title", "before set report", "after set report" ])
        await t.test(`a read fails ${step}`, async () => {
            assert.equal(await rename(reader, step), 204)
            await arm(reader, step, "fail")
            assert.deepEqual([ (await reader.send("GET", "/reports/42")).status, await titleAt(reader) ], [ 500, step ])
        })

    await t.test("the writer is killed as soon as it has saved", async () => {
        const doomed = await start()
        await arm(doomed, "after set title", "wait")
        const cut = assert.rejects(rename(doomed, "last"), { code: "ECONNRESET" })
        await doomed.child.message("waits")
        await Promise.all([ doomed.child.kill(), cut ])
        await locks.withLock("report:42", { steal: true }, () => {}) // instead of waiting for the lease to end
        assert.equal(await titleAt(reader), "last")
    })
    await reader.stop()
})
