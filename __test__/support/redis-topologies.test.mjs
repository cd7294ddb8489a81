// The faults of the Sentinel and Cluster deployments are real: a test that relies on a lost write or a moved slot gets one.
// time limit: 600 s
import assert from "node:assert/strict"
import { describe, test } from "node:test"
import { noLeftovers, redisCluster, redisSentinel } from "./servers.mjs"

const KEY = "job/lock.IPC-Mutex-rpm"

describe("Redis deployments", { concurrency: true }, () => {
    for (const [ name, start ] of Object.entries({ redisSentinel, redisCluster }))
        test(`${name}: a failover keeps what was replicated, and loses what a lagging replica lacks`, async (t) => {
            const server = await start(t, { tls: true, user: "app", password: true, sentinelUser: "watcher", sentinelPassword: true })
            await noLeftovers(server)
            await (await server.primary("job")).admin.command("SET", KEY, "replicated")
            await server.replicated("job")
            const { old, next } = await server.failover("planned", "job")
            await server.settle()
            await server.lag("job")
            assert.equal(await next.admin.command("GETSET", KEY, "lost"), "replicated")
            assert.equal((await server.failover("killed", "job")).next, old)
            await server.settle()
            assert.equal(await old.admin.command("GET", KEY), "replicated")
            assert.deepEqual(await server.admin.traces(), [ `key ${KEY}` ])
        })

    test("a slot moves step by step", async (t) => {
        const server = await redisCluster(t, { replicas: 0, tls: true, password: true })
        await (await server.primary("job")).admin.command("SET", KEY, "moved")
        const { from, to, moveKeys, finish } = await server.beginMigration("job")
        await moveKeys()
        await assert.rejects(from.admin.command("GET", KEY), /ASK/)
        await finish()
        await assert.rejects(from.admin.command("GET", KEY), /MOVED/)
        assert.equal(await to.admin.command("GET", KEY), "moved")
    })
})
