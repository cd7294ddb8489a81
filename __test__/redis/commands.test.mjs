// The commands inside the scripts that concurrent locks share, and what these scripts must still write.
import assert from "node:assert/strict"
import { test } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { redis } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { lockAll, named, onLane, releaseAll, settledManager } from "./bursts.mjs"
import { LEDGER, VOLATILE, members } from "./evicting.mjs"
import { PATIENT, processOf } from "./topology.mjs"

watchLeaks()

const WARM = named(64, "warm"), DAY = 86_400_000

const mainKey = (name) => `${name}/lock.IPC-Mutex-rpm`
const keyOf = (name, part) => `{${mainKey(name)}}:${part}`
const counterKey = (name) => keyOf(name, "token")

async function settledAt (t, options) {
    const server = await redis(t, options)
    return { server, admin: server.admin, locks: await settledManager(t, server, server.url("", { ...PATIENT, ttl: 600 }), WARM) }
}

/** The commands of 64 locks on new names, and of their releases. */
async function countsOf ({ admin, locks }) {
    let round = 0
    const counts = await onLane(locks, WARM, async () => {
        await admin.command("CONFIG", "RESETSTAT")
        await releaseAll(await lockAll(locks, named(64, `new${round++}`)))
        return admin.commandCounts()
    })
    const scripts = (counts.eval ?? 0) + (counts.evalsha ?? 0)
    // At worst, the writes of each step have 1, 4, 4, 8, 16 and 31 calls. The ledger may be trimmed meanwhile.
    assert.ok(scripts <= 13, `${scripts} scripts`)
    return { counts, scripts }
}

/** Fails if a command ran more often than `each` allows for a lock, and three times for a script. */
function assertAtMost ({ counts, scripts }, each) {
    for (const [ command, count ] of Object.entries(counts))
        assert.ok(count <= 64 * (each[command] ?? 0) + 3 * scripts, `${command} in ${JSON.stringify(counts)}`)
}

test("a lock on a new name and its release cost three commands", async (t) => {
    assertAtMost(await countsOf(await settledAt(t)), { set: 2, get: 1 })
})

test("with the ledger, they cost one more", async (t) => {
    const setup = await settledAt(t, VOLATILE)
    assertAtMost(await countsOf(setup), { set: 2, get: 1, zscore: 1 })
    assert.deepEqual(await members(setup.server), [])
})

test("holders that have waited in the lane leave no turns behind, which would delay a later hand-over", async (t) => {
    const { server, admin, locks } = await settledAt(t), other = processOf(t, server)
    let round = 0
    const names = await onLane(locks, WARM, async () => {
        const names = named(8, `awaited${round++}`), first = await lockAll(other, names), waiting = lockAll(locks, names)
        await waitFor(async () => await admin.command("EXISTS", ...names.map((name) => keyOf(name, "queue"))) === 8, { what: "the waiters", every: 1 })
        await releaseAll(first)
        const held = await waiting
        // A further request for a lock moves its hold to the runtime, whose releases may share a script.
        assert.deepEqual(await Promise.all(names.map((name) => locks.tryLock(name))), names.map(() => null))
        await releaseAll(held)
        return names
    })
    assert.equal(await admin.command("EXISTS", ...names.map((name) => keyOf(name, "turns"))), 0)
})

test("among new names, each counter has its token and expires, and one that is ahead or lasts a day still counts", async (t) => {
    const { admin, locks } = await settledAt(t), names = named(32), ahead = BigInt(Date.now() + DAY) * 1000n
    await admin.command("SET", counterKey(names[20]), String(ahead), "PX", DAY)
    await admin.command("SET", counterKey(names[25]), "7", "PX", DAY)
    const held = await lockAll(locks, names)
    assert.equal(held[20].token, ahead + 1n)
    for (const [ at, name ] of names.entries()) {
        const left = await admin.command("PTTL", counterKey(name))
        assert.equal(await admin.command("GET", counterKey(name)), String(held[at].token))
        assert.ok(at === 20 || at === 25 ? left > DAY / 2 : left > 0 && left <= 60_000, `${name} lasts ${left} ms`)
    }
})

test("after the clock was set back, the tokens of new names still grow", async (t) => {
    const { admin, locks } = await settledAt(t), high = BigInt(Date.now() + DAY / 2) * 1000n
    await admin.command("SET", "{/lock.IPC-Mutex-rpm}:token", String(high), "PX", DAY)
    const held = await lockAll(locks, named(32))
    assert.deepEqual(held.filter(({ token }) => token <= high), [])
})

test("each lock of a shared script is in the ledger for as long as its own hold lasts", async (t) => {
    const { admin, locks } = await settledAt(t, VOLATILE), names = named(32)
    const now = async () => (await admin.command("TIME"))[0] * 1000
    await Promise.all(names.map((name, at) => locks.lock(name, at % 3 === 0 ? { maxHold: 200_000, label: "brief" } : {})))
    for (const name of names) {
        const earliest = await now() + await admin.command("PTTL", mainKey(name)), end = Number(await admin.command("ZSCORE", LEDGER, mainKey(name)))
        assert.ok(end >= earliest && end < earliest + 100_000, `${name}: the entry ends ${end - earliest} ms after the hold`)
    }
})

test("among shared requests, an evicted lock stays taken, and among shared releases it keeps its entry", async (t) => {
    const { server, admin, locks } = await settledAt(t, VOLATILE), names = named(32), [ others, own ] = [ names[10], names[20] ]
    await processOf(t, server, { ttl: 600 }).lock(others)
    await admin.command("DEL", mainKey(others))
    const held = await Promise.all(names.map((name) => locks.tryLock(name)))
    assert.deepEqual(names.filter((_, at) => held[at] === null), [ others ])
    await admin.command("DEL", mainKey(own))
    await Promise.allSettled(held.map((lock) => lock?.release()))
    assert.deepEqual((await members(server)).sort(), [ others, own ].map(mainKey))
})
