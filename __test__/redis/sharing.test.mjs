// Concurrent calls for different names share a script call. crates/redis/tests/servers/with_servers/sharing.rs counts those of the general path.
import assert from "node:assert/strict"
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { connect, createServer } from "node:net"
import { test } from "node:test"
import { PATHS, lockAll, named, onLane, releaseAll, settledManager, warmed } from "./bursts.mjs"
import { atEnd } from "../support/ending.mjs"
import { fewest } from "../support/fewest.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { redis, redisCluster } from "../support/servers.mjs"
import { PATIENT } from "./topology.mjs"

watchLeaks()

const mainKey = (name) => `${name}/lock.IPC-Mutex-rpm`

/** The rules that the manual gives for an ACL user. */
const DOCUMENTED = /^ACL SETUSER lock on \S+ ([^`]+)/m.exec(readFileSync(new URL("../../docs/redis.md", import.meta.url), "utf8"))[1].trim().split(/\s+/)

/** A relay to `server`. Its `scripts(work)` counts the script calls that pass during `work`. */
async function relayTo (t, server) {
    let sent = ""
    const relay = createServer({ noDelay: true }, (client) => {
        const upstream = connect({ port: server.port, host: server.host, noDelay: true })
        for (const [ one, other ] of [ [ client, upstream ], [ upstream, client ] ])
            one.unref().on("error", () => {}).on("close", () => other.destroy()).pipe(other)
        client.on("data", (bytes) => { sent += bytes })
    })
    await once(relay.listen(0, "127.0.0.1").unref(), "listening")
    atEnd(t, () => relay.close())
    const scripts = async (work) => {
        sent = ""
        await work()
        return sent.split("\r\nEVAL").length - 1
    }
    return { port: relay.address().port, scripts }
}

for (const [ who, rules ] of Object.entries({
    "any user": [],
    "a user with the documented ACL": [ "-@all", "resetkeys", ...DOCUMENTED ],
    "a user who is confined to a prefix": [ "-@all", "resetkeys", ...DOCUMENTED, "resetkeys", "~shop:*", "~{shop:*" ]
}))
    test(`on the express lane, 64 requests of ${who} make a few script calls, and so do their releases`, async (t) => {
        const server = await redis(t)
        await server.admin.command("ACL", "SETUSER", "default", ...rules)
        const relay = await relayTo(t, server)
        const names = named(64, "shop:order")
        const locks = await settledManager(t, server, server.url("", PATIENT, relay.port), names)
        const counts = await onLane(locks, names, async () => {
            let held
            return [ await relay.scripts(async () => { held = await lockAll(locks, names) }), await relay.scripts(() => releaseAll(held)) ]
        })
        // At worst, the writes have 1, 4, 4, 8, 16 and 31 calls.
        assert.ok(counts.every((count) => count >= 1 && count <= 6), `${counts} script calls`)
    })

test("concurrent sets share script calls, and cost the server at most 12 commands a pair", async (t) => {
    const server = await redis(t)
    const relay = await relayTo(t, server)
    const names = named(64), pairs = names.slice(32).map((name, at) => [ names[at], name ])
    const locks = await settledManager(t, server, server.url("", PATIENT, relay.port), names)
    await releaseAll(await lockAll(locks, pairs))
    const { scripts, commands } = await onLane(locks, names, async () => {
        await server.admin.command("CONFIG", "RESETSTAT")
        const scripts = await relay.scripts(async () => releaseAll(await lockAll(locks, pairs)))
        return { scripts, commands: Number(/total_commands_processed:(\d+)/.exec(await server.admin.command("INFO", "stats"))[1]) }
    })
    assert.ok(scripts <= 12, `${scripts} script calls`)
    assert.ok(commands <= 12 * pairs.length, `${commands} commands`)
})

test("a free shared lock and its release cost the server at most 16 commands, and leave no holder's key", async (t) => {
    const server = await redis(t), locks = await settledManager(t, server, server.url("", { ...PATIENT, ttl: 600 }), named(1))
    let round = 0
    const commands = await fewest(17, async () => {
        await server.admin.command("CONFIG", "RESETSTAT")
        await locks.withLock(`read${++round}`, { shared: true }, () => {})
        return Number(/total_commands_processed:(\d+)/.exec(await server.admin.command("INFO", "stats"))[1]) - 1
    })
    assert.ok(commands <= 16, `${commands} commands`)
    assert.deepEqual((await server.admin.keys()).filter(({ key }) => key.includes("read") && !key.endsWith(":token")), [])
})

test("a try of a name that readers hold takes one script call, which concurrent tries share", async (t) => {
    const server = await redis(t)
    const relay = await relayTo(t, server)
    const names = named(8)
    const locks = await settledManager(t, server, server.url("", PATIENT, relay.port), names)
    const readers = await settledManager(t, server, server.url("", PATIENT), names)
    let round = 0
    for (const [ count, most ] of [ [ 1, 1 ], [ 16, 4 ] ]) {
        const scripts = await onLane(locks, names, async () => {
            const read = named(count, `read${++round}`)
            await Promise.all(read.map((name) => readers.lock(name, { shared: true })))
            return relay.scripts(() => Promise.all(read.map(async (name) => assert.equal(await locks.tryLock(name), null))))
        })
        assert.ok(scripts <= most, `${scripts} script calls for ${count} tries`)
    }
})

for (const [ path, params ] of Object.entries(PATHS)) {
    test(`on ${path}, each of a mix of calls gets its own answer`, async (t) => {
        const server = await redis(t)
        const [ free, owned, taken, read ] = [ "free", "owned", "taken", "read" ].map((prefix) => named(10, prefix))
        const locks = await settledManager(t, server, server.url("", params), free)
        const other = await settledManager(t, server, server.url("", { ...params, ttl: 601 }), free)
        const others = [ ...await lockAll(other, taken), ...await Promise.all(read.map((name) => other.lock(name, { shared: true }))) ]
        const held = await lockAll(locks, owned)
        // Tokens that differ from lock to lock show an answer that went to the wrong caller.
        for (const [ at, name ] of free.entries())
            await server.admin.command("SET", `{${mainKey(name)}}:token`, 8e15 + 10 * at)
        const mix = await Promise.all(free.map((name, at) => Promise.all([
            locks.lock(name, { maxHold: at % 3 === 0 ? 300_000 : undefined }), held[at].release(),
            locks.tryLock(taken[at]), locks.tryLock(read[at]), locks.tryLock(`new-${at}`, { token: false })
        ])))
        for (const [ at, [ lock, , ...tries ] ] of mix.entries()) {
            assert.equal(lock.token, BigInt(8e15 + 10 * at + 1))
            assert.match(await server.admin.command("GET", mainKey(free[at])), new RegExp(` ${lock.token} `))
            assert.equal(await server.admin.command("PTTL", mainKey(free[at])) <= 303_000, at % 3 === 0)
            assert.match(await server.admin.command("GET", mainKey(`new-${at}`)), / - /)
            assert.deepEqual(tries.map((tried) => tried !== null), [ false, false, true ])
            await releaseAll([ lock, tries[2] ])
        }
        await releaseAll(others)
        assert.deepEqual(await server.admin.command("KEYS", mainKey("*")), [])
    })

    for (const [ fault, code, words ] of [
        [ "a key of the wrong type", "ERR_SERVER", [ "HSET", mainKey("bad"), "a", "b" ] ],
        [ "a counter of the wrong type", "ERR_SERVER", [ "HSET", `{${mainKey("bad")}}:token`, "a", "b" ] ],
        [ "a key outside the ACL", "ERR_AUTH", [ "ACL", "SETUSER", "default", "resetkeys", "~*order*" ] ]
    ])
        test(`on ${path}, ${fault} fails only its own call`, async (t) => {
            const server = await redis(t)
            const names = named(20)
            const locks = await settledManager(t, server, server.url("", params), names)
            await server.admin.command(...words)
            const [ before, , after ] = await Promise.all([
                lockAll(locks, names.slice(0, 10)), assert.rejects(locks.lock("bad"), { code }), lockAll(locks, names.slice(10))
            ])
            assert.equal(await server.admin.command("EXISTS", ...names.map(mainKey)), 20)
            await releaseAll([ ...before, ...after ])
            assert.equal(await server.admin.command("EXISTS", ...names.map(mainKey)), 0)
            // Otherwise close() waits for the withdrawal that the server refuses.
            await server.admin.command("FLUSHALL")
            await server.admin.command("ACL", "SETUSER", "default", "allkeys")
        })
}

test("in a Cluster, the names of one slot share a script call, and those of different slots do not", async (t) => {
    const server = await redisCluster(t)
    const candidates = named(10_000), bySlot = new Map()
    const slots = await Promise.all(candidates.map((name) => server.nodes[0].admin.command("CLUSTER", "KEYSLOT", mainKey(name))))
    slots.forEach((slot, at) => bySlot.set(slot, [ ...bySlot.get(slot) ?? [], candidates[at] ]))
    // Only the first write of the lane has fewer than four calls, so the second and the third of these leave together.
    const neighbours = [ ...bySlot.values() ].find((names) => names.length >= 3)
    const names = [ ...neighbours, ...named(30, "other") ]
    await warmed(t, server.url("", PATHS["the general path"]), names)
    const locks = await warmed(t, server.url("", PATIENT), names)
    const tokens = await onLane(locks, names, async () => {
        const held = await lockAll(locks, names)
        await releaseAll(held)
        return held.map(({ token }) => token)
    })
    assert.equal(tokens[1], tokens[2], "a shared call gives its locks one token")
    assert.doesNotMatch(String(await server.onAll("INFO", "errorstats")), /CROSSSLOT/)
})
