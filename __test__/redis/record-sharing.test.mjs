// The operations on records of one turn share a script call. crates/redis/src/mutex/tests/records.rs tries the script in every order.
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { test } from "node:test"
import { LockManager } from "../../index.mjs"
import { RpmModel } from "../../lib/models/server/rpm.js"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { redis, redisCluster } from "../support/servers.mjs"
import { startShardingProxy } from "../support/sharding-proxy.mjs"
import { waitFor } from "../support/waiting.mjs"
import { named, releaseAll } from "./bursts.mjs"
import { HOUR, LEDGER, VOLATILE, configure } from "./evicting.mjs"
import { PATIENT } from "./topology.mjs"

watchLeaks()

const POLICIES = { "noeviction": {}, "volatile-lru": VOLATILE }
const COMMANDS = /^ACL SETUSER lock[^`]*/m.exec(readFileSync(new URL("../../docs/redis.md", import.meta.url), "utf8"))[0].match(/(?<=\s)\+\S+/g)
/** The documented commands, and no common key of tokens. */
const CONFINED = [ "on", ">secret", "resetchannels", "&IPC-Mutex-rpm:*", "~shop:*", "~{shop:*", `~${LEDGER}`, "~*lock.IPC-Mutex-rpm:ledger", ...COMMANDS ]

const keyOf = (name, part = "reservation") => `{${name}/lock.IPC-Mutex-rpm}:${part}`
const reserveAll = (locks, names, options) => Promise.all(names.map((name) => locks.tryReserve(name, HOUR, options)))
const outcomes = (calls) => Promise.all(calls.map((call) => call.catch(({ code }) => code)))

function managerAt (t, url) {
    const locks = new LockManager(url)
    atEnd(t, () => locks.close())
    return locks
}

/** A manager whose connection has passed its probe. `scripts(work)` gives the text of each script call for records during `work`. */
async function sharing (t, settings, { isConfined = false } = {}) {
    const server = await redis(t, settings), proxy = await startProxy(server, t)
    await server.admin.command("ACL", "SETUSER", "shop", ...CONFINED)
    const url = isConfined ? `redis://shop:secret@127.0.0.1:${proxy.port}?${new URLSearchParams(PATIENT)}` : server.url("", PATIENT, proxy.port)
    const locks = managerAt(t, url), sent = new Map()
    proxy.screen((bytes, connection) => { sent.set(connection, (sent.get(connection) ?? "") + bytes.toString("latin1")) })
    const calls = () => [ ...sent.values() ].flatMap((text) => text.split(/(?=\*\d+\r\n\$7\r\nEVALSHA)/)).filter((call) => /\}:(reservation|run)\r/.test(call))
    const scripts = async (work) => {
        sent.clear()
        await work(calls)
        return calls()
    }
    const readTwo = () => Promise.all([ locks.reservation("shop:one"), locks.reservation("shop:two") ])
    await waitFor(async () => (await scripts(readTwo)).length === 1, { what: "the probe", timeout: 60_000 })
    return { server, proxy, url, locks, scripts }
}

for (const [ policy, settings ] of Object.entries(POLICIES)) {
    test(`${policy}: 64 reservations share one script, as do their releases, and a cart of six makes eight`, async (t) => {
        const { locks, scripts } = await sharing(t, settings, { isConfined: true }), names = named(64, "shop:seat")
        let held
        assert.equal((await scripts(async () => { held = await reserveAll(locks, names) })).length, 1)
        assert.equal((await scripts(async () => assert.deepEqual(await releaseAll(held), names.map(() => true)))).length, 1)
        // One cart, because the answers for several may reach JavaScript in different turns.
        assert.equal((await scripts(async () => releaseAll(await reserveAll(locks, [ named(6, "shop:cart") ])))).length, 8)
    })

    test(`${policy}: a key of another type, or a name outside the ACL, fails only its own call`, async (t) => {
        const { server, locks } = await sharing(t, settings, { isConfined: true })
        await server.admin.command("HSET", keyOf("shop:hash"), "kept", "yes")
        for (const [ bad, code ] of [ [ "shop:hash", "ERR_SERVER" ], [ "foreign", "ERR_AUTH" ] ]) {
            const [ before, after ] = await reserveAll(locks, [ "shop:before", "shop:after" ])
            const calls = [ before.release(), locks.tryReserve(bad, HOUR), after.release(), locks.tryReserve(`shop:beside-${bad}`, HOUR).then(Boolean) ]
            assert.deepEqual(await outcomes(calls), [ true, code, true, true ])
        }
        assert.equal(await server.admin.command("HGET", keyOf("shop:hash"), "kept"), "yes")
    })
}

test("a release that fails after its deletion rejects, and does not say false", async (t) => {
    const { server, locks } = await sharing(t, VOLATILE, { isConfined: true }), held = await reserveAll(locks, named(3, "shop:seat"))
    await server.admin.command("ACL", "SETUSER", "shop", "-zrem")
    assert.deepEqual(await outcomes(held.map((own) => own.release())), Array(3).fill("ERR_AUTH"))
})

test("on a full server, releases and reads succeed, and carry no new reservation past the limit", async (t) => {
    const { server, locks } = await sharing(t), [ first, kept, last ] = await reserveAll(locks, named(3))
    await configure(server, "noeviction", 1)
    const calls = [ first.release(), locks.tryReserve("new", HOUR), locks.reservation(kept.name).then(({ token }) => token), last.release() ]
    assert.deepEqual(await outcomes(calls), [ true, "ERR_SERVER", kept.token, true ])
    assert.deepEqual(await server.admin.command("KEYS", "*:reservation"), [ keyOf(kept.name) ])
})

test("each operation of a script brings its evicted record back", async (t) => {
    const { server, locks, scripts } = await sharing(t, VOLATILE), names = named(3), [ one, two ] = await reserveAll(locks, names)
    await server.admin.command("DEL", ...names.map((name) => keyOf(name)))
    const calls = () => [ one.release(), locks.reservation(two.name).then(({ owner }) => owner), locks.tryReserve(names[2], HOUR) ]
    assert.equal((await scripts(async () => assert.deepEqual(await outcomes(calls()), [ true, two.owner, null ]))).length, 1)
})

test("two managers keep the order of their calls for a name, and tokens grow without the common key", async (t) => {
    const { server, url, locks } = await sharing(t, {}, { isConfined: true }), other = managerAt(t, url), names = named(20, "shop:seat")
    // A clock that is set back leaves such counters.
    const floors = names.map((_, at) => BigInt(Date.now() + HOUR - at) * 1000n)
    await server.admin.command("MSET", ...names.flatMap((name, at) => [ keyOf(name, "token"), String(floors[at]) ]))
    await other.open()
    const [ first, refused ] = await Promise.all([ reserveAll(locks, names), reserveAll(other, names) ])
    assert.deepEqual(refused, names.map(() => null))
    const [ , second ] = await Promise.all([ releaseAll(first), reserveAll(other, names) ])
    assert.ok(floors.every((floor, at) => floor < first[at].token && first[at].token < second[at].token))
})

test("the loss of a shared reply changes no result", async (t) => {
    const { server, proxy, locks } = await sharing(t), old = await reserveAll(locks, named(5, "old"))
    proxy.dropReplies()
    const inDoubt = Promise.all([ releaseAll(old), reserveAll(locks, named(5, "new")) ])
    await waitFor(async () => await server.admin.command("EXISTS", keyOf("new-4")) === 1 && proxy.bytes.lost > 0, { what: "the lost reply" })
    await proxy.pass()
    const [ released, fresh ] = await inDoubt
    assert.deepEqual([ ...released, ...await releaseAll(fresh) ], Array(10).fill(true))
})

test("a script has a limited number of arguments and bytes", async (t) => {
    const { locks, scripts } = await sharing(t), names = [ ...named(700), ...named(50, "x".repeat(3900)) ]
    const calls = await scripts(async () => assert.ok((await reserveAll(locks, names)).every(Boolean)))
    assert.ok(calls.length < 20 && calls.every((call) => parseInt(call.slice(1)) < 3999 && call.length < 100_000), `${calls.map(({ length }) => length)}`)
})

test("2,000 reads and a write behind them leave without waiting for a reply", async (t) => {
    const { server, proxy, locks } = await sharing(t)
    proxy.dropReplies()
    const calls = Promise.all([ ...named(2000).map((name) => locks.reservation(name)), locks.tryReserve("behind", HOUR) ])
    await waitFor(async () => await server.admin.command("EXISTS", keyOf("behind")) === 1, { what: "the write" })
    await proxy.pass()
    assert.equal((await calls).at(-1).name, "behind")
})

test("the records of runs share a script too", async (t) => {
    const { locks, scripts } = await sharing(t)
    const calls = await scripts(() => Promise.all(named(50).map((name) => locks.lastRun(name))))
    assert.ok(calls.length >= 1 && calls.length <= 5, `${calls.length} scripts`)
})

test("the polls of 100 interruptible holds share scripts, and their answers say that reads are cheap", async (t) => {
    const { locks, scripts } = await sharing(t)
    await Promise.all(named(100).map((name) => locks.lock(name, { interruptible: true })))
    const readsIn = (calls) => calls.join().split("}:reservation").length - 1, { mock } = t.mock.method(RpmModel.prototype, "reservations")
    const calls = await scripts((sofar) => waitFor(() => readsIn(sofar()) >= 300, { what: "three polls" }))
    assert.ok(25 * calls.length <= readsIn(calls), `${calls.length} scripts for ${readsIn(calls)} reads`)
    assert.equal((await mock.calls[0].result).hasCheapReads, true)
})

/** Reserves names in several turns, so that a probe has ended. No read may count as cheap, and a lone call must find each name. */
async function assertUnshared (t, url) {
    const locks = managerAt(t, url), { mock } = t.mock.method(RpmModel.prototype, "reservations"), held = []
    for (const round of named(5))
        held.push(...await reserveAll(locks, named(8, round)))
    for (const { name, token } of held)
        assert.equal((await locks.reservation(name)).token, token)
    assert.ok((await Promise.all(mock.calls.map(({ result }) => result))).every(({ hasCheapReads }) => hasCheapReads === false))
}

test("behind a proxy that shards keys, each operation goes to the shard of its name", async (t) => {
    const server = await redis(t), proxy = await startShardingProxy(server)
    atEnd(t, proxy.close)
    await assertUnshared(t, server.url("", PATIENT, proxy.port))
    assert.deepEqual(proxy.misrouted, [])
})

test("a cluster gets no script for several records", async (t) => {
    const cluster = await redisCluster(t, { primaries: 1, replicas: 0 })
    await assertUnshared(t, cluster.url("", PATIENT))
    assert.doesNotMatch(await cluster.nodes[0].admin.command("INFO", "errorstats"), /CROSSSLOT/)
})
