// Locks on etcd that are taken from whoever has them.
import assert from "node:assert/strict"
import { test } from "node:test"
import { testCutReleases, testCutThefts, testSteal } from "../servers/steal.mjs"
import { opened } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { etcd } from "../support/servers.mjs"

watchLeaks()

testSteal(etcd, { left: { timeout: 60_000 } })
testCutThefts(etcd)
testCutReleases(etcd)

test("thefts leave no key behind while their process lives", async (t) => {
    const server = await etcd(t, { params: { ttl: 60, connect_timeout: 60 } })
    const mutex = await opened(t, server.url("foo"))
    const robbed = await mutex.lock({ steal: true })
    await (await mutex.lock({ steal: true })).release()
    assert.equal(robbed.signal.aborted, true)
    assert.deepEqual(await server.admin.keys(), [])
})
