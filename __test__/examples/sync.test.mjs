// examples/sync in real processes. A pass imports the pages 1, 2 and 3.
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { postgres } from "../support/servers.mjs"
import { onUnix } from "../support/systems.mjs"
import { workersOf } from "./worker-fleet.mjs"

const server = await postgres(after)

async function syncsOf (t) {
    const fleet = await workersOf(t, server, "sync")

    async function send (method, instance, tenant = "ada") {
        const [ , port ] = await fleet.until("the port", () => /listening on port (\d+)\n/.exec(instance.stdout))
        const response = await fetch(`http://127.0.0.1:${port}/syncs/${tenant}`, { method, headers: { connection: "close" } })
        await response.text()
        return response.status
    }

    return {
        ...fleet,
        request: (...args) => send("POST", ...args),
        cancel: (...args) => send("DELETE", ...args),
        idle: () => fleet.until("the end of all syncs", async () => (await fleet.column("SELECT 1 FROM syncs WHERE asked OR page IS NOT NULL")).length === 0),
        records: () => fleet.column("SELECT id FROM records ORDER BY id"),
        injected: () => fleet.errors().match(/(?<=^Error: injected: ).*/gm)?.sort() ?? []
    }
}

test("requests during a pass give one more pass, and a cancellation in another instance ends only its tenant's sync", onUnix, async (t) => {
    const fleet = await syncsOf(t), instances = await Promise.all([ fleet.start(), fleet.start() ])
    const held = Promise.all([ fleet.hold("ada/2"), fleet.hold("bob/2") ])
    assert.deepEqual([ await fleet.request(instances[0], "ada"), await fleet.request(instances[1], "bob") ], [ 202, 202 ])
    const [ ada, bob ] = await held
    for (const instance of [ ...instances, ...instances ])
        assert.deepEqual([ await fleet.request(instance, "ada"), await fleet.request(instance, "bob") ], [ 202, 202 ])

    assert.equal(await fleet.cancel(instances.find((instance) => instance !== bob.instance), "bob"), 202)
    await fleet.until("the interrupt", () => bob.end)
    await ada.finish()
    await fleet.idle()
    assert.deepEqual(await fleet.records(), [ "ada/1", "ada/2", "ada/3", "bob/1" ])

    await fleet.request(instances[0], "bob")
    await fleet.idle()
    await Promise.all(instances.map((instance) => fleet.stop(instance)))
    assert.deepEqual([ fleet.history("ada"), fleet.history("bob"), fleet.errors() ], [ [ 1, 2, 3, 1, 2, 3 ], [ 1, 2, 1, 2, 3 ], "" ])
})

test("a pass and a queued request outlast SIGTERM and a kill, and only the page in progress repeats", onUnix, async (t) => {
    const fleet = await syncsOf(t), first = await fleet.start(), second = fleet.hold("ada/2")
    await fleet.request(first)
    await second
    await fleet.request(first)
    await fleet.stop(first)

    const third = fleet.hold("ada/3"), doomed = await fleet.start()
    await third
    const last = await fleet.start()
    await fleet.kill(doomed)
    await fleet.idle()
    await fleet.stop(last)
    assert.deepEqual([ fleet.history("ada"), await fleet.records(), fleet.errors() ], [ [ 1, 2, 2, 3, 3, 1, 2, 3 ], [ "ada/1", "ada/2", "ada/3" ], "" ])
})

test("a pass is complete although each query fails once before and once after its commit, and the lock and the provider fail too", onUnix, async (t) => {
    const queries = [ "INSERT INTO syncs", "SELECT tenant", "UPDATE syncs SET asked", "SELECT page", "INSERT INTO records", "UPDATE syncs SET page = $3" ]
    const faults = [ ...queries.flatMap((query) => [ `before ${query}`, `after ${query}` ]), "before withLock", "before work" ]
    const fleet = await syncsOf(t), instance = await fleet.start(faults)
    // The second request was stored, so it runs.
    assert.deepEqual([ await fleet.request(instance), await fleet.request(instance) ], [ 500, 500 ])
    await fleet.idle()
    await fleet.stop(instance)
    assert.deepEqual([ fleet.history("ada"), await fleet.records() ], [ [ 1, 1, 1, 1, 2, 3 ], [ "ada/1", "ada/2", "ada/3" ] ])
    assert.deepEqual(fleet.injected(), faults.toSorted())
})

test("a cancellation that is stored ends the pass after its page, even if the interrupt fails", onUnix, async (t) => {
    const faults = [ "before UPDATE syncs SET page = NULL", "after UPDATE syncs SET page = NULL", "before interrupt" ]
    const fleet = await syncsOf(t), instance = await fleet.start(faults), held = fleet.hold("ada/2")
    await fleet.request(instance)
    const page = await held
    for (const fault of faults)
        assert.equal(await fleet.cancel(instance), 500, fault)
    await page.finish()
    await fleet.until("the page", () => instance.stdout.includes("imported ada/2"))
    await fleet.stop(instance)
    assert.deepEqual([ fleet.history("ada"), await fleet.column("SELECT asked, page FROM syncs") ], [ [ 1, 2 ], [ false, null ] ])
    assert.deepEqual(fleet.injected(), faults.toSorted())
})
