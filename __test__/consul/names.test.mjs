// Names whose keys Consul refuses from version 1.22 on. A front refuses them in the place of an older server.
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { LockManager } from "../../index.mjs"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { consul } from "../support/servers.mjs"
import { isInvalidKey } from "../support/servers/consul.mjs"
import { startFront } from "./front.mjs"

watchLeaks()
const server = await consul(after, { params: { ttl: 300, connect_timeout: 60 } })
const REFUSED = { code: "ERR_SERVER", message: /refuses the lock's name: choose one without a space or "\.\."$/ }

async function strictManager (t, checksTransactions) {
    // The manager closes before the front does.
    const port = await startFront({ after: (end) => atEnd(t, end) }, server, () => {}, (body, url) => {
        if (url.startsWith("/v1/kv/") && isInvalidKey(decodeURIComponent(url.split("?")[0])))
            return { status: 500, body: "invalid key name, path traversal is not allowed" }
        if (checksTransactions && url.startsWith("/v1/txn") && JSON.parse(body).some(({ KV }) => isInvalidKey(KV.Key)))
            return { status: 400, body: "Invalid key in transaction: invalid key name, path traversal is not allowed" }
    })
    const locks = new LockManager(server.url("", {}, port))
    atEnd(t, () => locks.close())
    return locks
}

for (const checksTransactions of [ false, true ])
    test(`each call blames a name that Consul refuses in ${checksTransactions ? "all requests" : "reads"}, and other locks go on`, async (t) => {
        const locks = await strictManager(t, checksTransactions), work = t.mock.fn()
        // After an unused lock, the process would take the next one without a read.
        const other = await locks.lock(`other..${checksTransactions}`)
        for (const name of [ "daily report", "../report" ]) {
            await assert.rejects(locks.tryLock(name), REFUSED)
            for (const options of [ {}, { shared: true }, { steal: true } ])
                await assert.rejects(locks.withLock(name, options, work), REFUSED)
            await assert.rejects(locks.once(name, { every: 86_400_000 }, work), REFUSED)
            await assert.rejects(locks.lead(name, work), REFUSED)
            await assert.rejects(locks.isLocked(name), REFUSED)
        }
        assert.equal(work.mock.callCount(), 0)
        assert.deepEqual((await server.admin.keys()).filter(({ key }) => isInvalidKey(key)), [])
        assert.equal(other.signal.aborted, false)
        await other.release()
    })

test("a refused name does not fail the calls that share its transaction", async (t) => {
    const locks = await strictManager(t, true), names = [ "a", "b", "c", "d e", "f" ]
    const outcomes = await Promise.allSettled(names.map((name) => locks.lastPeriod(name)))
    assert.deepEqual(names.filter((_, at) => outcomes[at].status === "rejected"), [ "d e" ])
    assert.match(outcomes[3].reason.message, REFUSED.message)
})

test("version 1.21.5 refuses our own keys of jobs, and the error advises an upgrade", async (t) => {
    const port = await startFront({ after: (end) => atEnd(t, end) }, server, () => {}, (_, url) => {
        if (url.startsWith("/v1/kv/") && url.split("?")[0].includes("%25"))
            return { status: 500, body: "invalid key name, keys should respect the format" }
    })
    const locks = new LockManager(server.url("", {}, port))
    atEnd(t, () => locks.close())
    assert.equal(await locks.withLock("report", () => "ran"), "ran")
    await assert.rejects(locks.jobs(), { code: "ERR_SERVER", message: /only version 1\.21\.5 does: upgrade Consul$/ })
})

test("once Consul has accepted a name with a space, further unused ones are locked without a read", async (t) => {
    if (await server.admin.validatesKeys())
        return t.skip("this Consul refuses such names")
    const requests = []
    const port = await startFront({ after: (end) => atEnd(t, end) }, server, () => {}, (body, url) => { requests.push(`${url} ${body}`) })
    const locks = new LockManager(server.url("", {}, port))
    atEnd(t, () => locks.close())
    for (const name of [ "first order", "second order" ])
        await locks.withLock(name, () => {})
    assert.match(requests.find((request) => request.includes("/second")), /^\/v1\/txn/)
})
