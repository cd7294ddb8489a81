// Requests that etcd refuses for good.
import assert from "node:assert/strict"
import { test } from "node:test"
import { Mutex } from "../../index.mjs"
import { opened } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { etcd } from "../support/servers.mjs"

watchLeaks()

test("refused requests", async (t) => {
    const server = await etcd(t, { password: true, config: [ "--max-request-bytes", "1200" ], params: { ttl: 300, connect_timeout: 30 } })

    await t.test("a user that has no password cannot log in", async () => {
        await server.admin.call("/v3/auth/user/add", { name: "certified", options: { no_password: true } })
        for (const password of [ "any", undefined ])
            await assert.rejects(new Mutex(server.url("foo", {}, { user: "certified", password })).open(), { code: "ERR_AUTH" })
    })

    await t.test("a label that is too large for the server ends a wait, and leaves nothing in the way", async (t) => {
        const mutex = new Mutex(server.url("foo"), { label: "x".repeat(1000) })
        await mutex.open()
        t.after(() => mutex.close())
        await assert.rejects(mutex.lock({ timeout: 60_000 }), { code: "ERR_SERVER", message: /too large/ })
        assert.equal(await (await opened(t, server.url("foo"))).tryAcquire(), true)
    })
})
