// time limit: 600 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { worldOf } from "../jobs/world.mjs"
import { manager } from "../support/manager/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { etcd } from "../support/servers.mjs"
import { network } from "./network.mjs"
import { HOUR, suite } from "./suite.mjs"
import { sweeping } from "./sweeping.mjs"

watchLeaks()
const server = await etcd(after, { password: true }), world = { ...worldOf(server), reachesProcesses: true, keepsEnded: true }
suite("etcd", world, [ network, sweeping ])

test("the record has its documented key and value", async (t) => {
    await manager(t, world).tryReserve("foo", HOUR, { owner: "a" })
    assert.match((await server.admin.keys()).find(({ key }) => key === "IPC-Mutex-RPM-foo-reservation").value, /^\d{13} \{"owner":"a","ms":3600000\}$/)
})

test("a sweep removes a record ten minutes after its end", async (t) => {
    const own = await etcd(t), locks = manager(t, worldOf(own)), keys = async () => (await own.admin.keys()).map(({ key }) => key)
    for (const [ name, minutes ] of [ [ "old", 11 ], [ "recent", 1 ] ]) {
        const value = `${Date.now() - minutes * 60_000} {"owner":"a","ms":1}`
        await own.admin.put(`IPC-Mutex-RPM-${name}-reservation`, value)
    }
    await Promise.all(Array.from({ length: 100 }, async (_, n) => (await locks.tryReserve(`name-${n}`, HOUR)).release()))
    await locks.close()
    assert.deepEqual(await keys(), [ "IPC-Mutex-RPM-recent-reservation" ])
})
