// ACL tokens that are replaced while a program runs.
import assert from "node:assert/strict"
import { test } from "node:test"
import { LockManager, Mutex } from "../../index.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { consul, noLeftovers } from "../support/servers.mjs"
import { startFront } from "./front.mjs"

watchLeaks()

test("calls that meet a revoked token go on with the next one, and ask for it once", async (t) => {
    const server = await consul(t, { password: true, params: { ttl: 600, connect_timeout: 120 } })
    const issue = () => server.admin.call("PUT", "/v1/acl/token", { Policies: [ { Name: "locks" } ] })
    let token = await issue(), asked = 0
    const credentials = () => {
        asked++
        return { password: token.SecretID }
    }
    const mutex = new Mutex(server.url("foo", {}, { password: undefined }), { credentials })
    await mutex.open()
    for (const call of [
        () => mutex.withLock(() => {}),
        async () => (await mutex.tryLock()).release(),
        () => Promise.all([ 1, 2, 3 ].map(() => mutex.query())),
        () => mutex.close()
    ]) {
        const { AccessorID } = token
        token = await issue()
        asked = 0
        await server.admin.call("DELETE", `/v1/acl/token/${AccessorID}`)
        await call()
        assert.equal(asked, 1)
    }
    await noLeftovers(server)
})

test("a refusal of one lock does not take the token from the others, whatever the function does then", async (t) => {
    const server = await consul(t, { password: true, params: { ttl: 600, connect_timeout: 120 } })
    await server.admin.call("PUT", "/v1/acl/policy", { Name: "but", Rules: "key_prefix \"IPC-Mutex-RPM/denied/\" { policy = \"deny\" }" })
    const { SecretID } = await server.admin.call("PUT", "/v1/acl/token", { Policies: [ { Name: "locks" }, { Name: "but" } ] })
    let asked = 0
    const credentials = () => {
        if (++asked > 1)
            throw new Error("the vault is away")
        return { password: SecretID }
    }
    const locks = new LockManager(server.url("", {}, { password: undefined }), { credentials })
    t.after(() => locks.close())
    const lock = await locks.lock("allowed")
    await assert.rejects(locks.tryLock("denied"), { code: "ERR_AUTH" })
    await lock.release()
    await locks.withLock("allowed", () => {})
    await locks.close()
    await noLeftovers(server)
})

test("a lock whose right is taken away costs those that share its transaction one more request, not one each", async (t) => {
    const server = await consul(t, { password: true, params: { ttl: 600, connect_timeout: 120 } })
    const { ID } = await server.admin.call("PUT", "/v1/acl/policy", { Name: "but", Rules: "" })
    const { SecretID } = await server.admin.call("PUT", "/v1/acl/token", { Policies: [ { Name: "locks" }, { Name: "but" } ] })
    const rules = (Rules) => server.admin.call("PUT", `/v1/acl/policy/${ID}`, { Name: "but", Rules })
    let requests = 0
    const port = await startFront(t, server, () => {}, (body) => { requests += body.includes("/allowed") && body.includes("\"unlock\"") })
    const locks = new LockManager(server.url("", {}, { port, password: SecretID }))
    t.after(() => locks.close())
    const held = await Promise.all([ "denied", ...Array.from({ length: 15 }, (_, at) => `allowed${at}`) ].map((name) => locks.lock(name)))
    await rules("key_prefix \"IPC-Mutex-RPM/denied/\" { policy = \"deny\" }")
    const [ denied, ...allowed ] = held.map((lock) => lock.release())
    await Promise.all(allowed)
    assert.ok(requests < allowed.length, `${requests} requests`)
    await rules("")
    await denied
})
