// ACL tokens that are replaced while a program runs.
import assert from "node:assert/strict"
import { test } from "node:test"
import { Mutex } from "../../index.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { consul, noLeftovers } from "../support/servers.mjs"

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
