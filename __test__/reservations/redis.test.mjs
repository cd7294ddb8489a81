// time limit: 600 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { worldOf } from "../jobs/world.mjs"
import { manager } from "../manager/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { redis, redisCluster } from "../support/servers.mjs"
import { network } from "./network.mjs"
import { HOUR, suite } from "./suite.mjs"
import { sweeping } from "./sweeping.mjs"

watchLeaks()
const [ server, cluster ] = [ await redis(after, { password: true }), await redisCluster(after, { replicas: 0 }) ]
const world = { ...worldOf(server), reachesProcesses: true }
suite("redis", world, [ network, sweeping ])
suite("redis cluster", worldOf(cluster, { grace: 0 }), [ sweeping ])

test("the record has its documented key and value, and expires by itself", async (t) => {
    const booked = await manager(t, world).tryReserve("foo", HOUR, { owner: "a" }), key = "{foo/lock.IPC-Mutex-rpm}:reservation"
    assert.match(await server.admin.command("GET", key), new RegExp(`^${booked.token} \\d{13} \\{"owner":"a","ms":3600000\\}$`))
    assert.ok(await server.admin.command("PTTL", key) > 0)
    assert.deepEqual(await server.admin.command("KEYS", "*foo/lock*"), [ key ])
    await booked.extend(Infinity)
    assert.match(await server.admin.command("GET", key), new RegExp(`^\\d{16} \\d{13} \\{"owner":"a","ms":null,"token":"${booked.token}"\\}$`))
    assert.equal(await server.admin.command("PTTL", key), -1)
    await server.admin.command("SET", key, "foreign")
    assert.equal(await manager(t, world).tryReserve("foo", HOUR), null)
    assert.equal(await (await manager(t, world).reservation("foo")).release(), true)
})

test("the documented permissions suffice, also for a user who is confined to a prefix", async (t) => {
    const commands = /^ACL SETUSER lock[^`]*/m.exec(readFileSync(new URL("../../docs/redis.md", import.meta.url), "utf8"))[0].match(/(?<=\s)\+\S+/g)
    for (const [ user, keys ] of Object.entries({ wide: [ "~*lock.IPC-Mutex-rpm*" ], narrow: [ "~shop:*", "~{shop:*" ] })) {
        await server.admin.command("ACL", "SETUSER", user, "on", ">secret", "resetchannels", "&IPC-Mutex-rpm:*", ...keys, ...commands)
        const locks = manager(t, { url: () => `redis://${user}:secret@${server.host}:${server.port}?connect_timeout=120` }, { prefix: "shop:" })
        await (await locks.tryReserve(user, HOUR)).extend(HOUR)
        assert.equal(await (await locks.reservation(user)).release(), true)
    }
})
