// Locks that are taken from whoever has them, in another process; each server calls this with what is its own.
import assert from "node:assert/strict"
import { test } from "node:test"
import { startChild } from "../support/children.mjs"
import { contender, ended, freed, holder, opened, pending } from "../support/contenders.mjs"
import { scaled } from "../support/scale.mjs"
import { noLeftovers } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { over, split } from "./network.mjs"

/** Holds are renewed every 20 seconds or less often: what is heard sooner has been told. */
const PATIENT = { ttl: 60, connect_timeout: 60 }

/**
 * @param {(t: object) => Promise<object>} start one of support/servers.mjs
 * @param {object} [server] `left`: what may be left behind, see noLeftovers; `rounds` of each flow, and how many milliseconds a
 *   hold lasts, about: longer where holders let go themselves
 */
export function testSteal (start, server) {
    testNotices(start, server)
    testMixedThefts(start, server)
}

/** For stores that tell a holder of a theft before its next renewal. */
function testNotices (start, { left } = {}) {
    test("a holder in another process hears that its lock was stolen, and its release leaves the thief alone", async (t) => {
        const server = await start(t)
        const url = server.url("foo", PATIENT)
        const mutex = await opened(t, url)
        for (const shared of [ false, true ]) {
            const child = await holder(t, url, { shared })
            const [ { token } ] = (await mutex.query()).held
            const thief = await mutex.lock({ steal: true })
            assert.equal((await child.message("aborted", { timeout: 120_000 })).code, "ERR_LOCK_LOST")
            assert.ok(token === undefined || thief.token > token) // not every server shows it to others
            await child.send({ do: "release" })
            assert.equal((await child.message("failed")).code, "ERR_LOCK_LOST")
            const { held } = await mutex.query()
            assert.deepEqual(held.map((one) => [ one.pid, one.mode ]), [ [ process.pid, "exclusive" ] ])
            assert.equal(await mutex.tryAcquire({ shared: true }), false)
            assert.equal(thief.signal.aborted, false)
            await thief.release()
            await child.send({ do: "close" })
            await child.success()
        }
        await mutex.close()
        await noLeftovers(server, left)
    })

    test("a holder hears of a steal however long its lease is", async (t) => {
        const url = (await start(t)).url("foo", { ...PATIENT, ttl: 900 })
        const mutex = await opened(t, url)
        for (const shared of [ false, true ]) {
            const child = await holder(t, url, { shared })
            const [ thief, { code } ] = await Promise.all([ mutex.lock({ steal: true }), child.message("aborted", { timeout: 25_000 }) ])
            assert.equal(code, "ERR_LOCK_LOST")
            await thief.release()
            await ended(child)
        }
    })

    test("a waiter behind a thief of its own process gets the lock from a server that has forgotten its tokens", async (t) => {
        const server = await start(t)
        const [ mutex, other ] = await Promise.all([ 20, 21 ].map((ttl) => opened(t, server.url("foo", { ...PATIENT, ttl, grace: server.briefGrace }))))
        for (let count = 0; count < 40; count++)
            await other.withLock(() => {})
        await other.lock()
        const waiting = mutex.withLock(({ signal }) => signal.aborted)
        await pending(other, 1)
        await mutex.lock({ steal: true })
        const [ isLost ] = await Promise.all([ waiting, server.restart({ wipe: true, kill: true }) ])
        assert.equal(isLost, false)
    })

    test("a thief goes before those who wait in other processes, and they follow in their order", async (t) => {
        const server = await start(t)
        const url = server.url("foo", PATIENT)
        const mutex = await opened(t, url)
        const first = await holder(t, url)
        const waiters = []
        for (let index = 0; index < 3; index++) {
            waiters.push(await contender(t, url))
            await waiters[index].send({ do: "lock" })
            await pending(mutex, index + 1)
        }
        const thief = await mutex.lock({ steal: true })
        await first.message("aborted", { timeout: 120_000 })
        assert.equal((await mutex.query()).pending.length, 3)
        let last = thief.token
        await thief.release()
        for (const waiter of waiters) {
            const { token } = await waiter.message("held", { timeout: 120_000 })
            assert.ok(token > last)
            last = token
            await freed(waiter)
        }
    })
}

/** The part of {@link testSteal} that waits for no notice. */
export function testMixedThefts (start, { left, rounds = scaled(15, 40), inside = 1 } = {}) {
    test("whoever steals and is stolen from, in three processes: nobody else is in company", async (t) => {
        const server = await start(t)
        const url = server.url("foo", PATIENT)
        const args = [ url, 4, rounds, inside ].map(String)
        const children = await Promise.all([ 1, 2, 3 ].map(() => startChild(t, new URL("./stealing.mjs", import.meta.url), args)))
        for (const child of children)
            await child.message("ready", { timeout: 60_000 })
        for (const child of children)
            await child.send("go")
        const all = []
        for (const child of children) {
            all.push(...(await child.message("holds", { timeout: 240_000 })).holds)
            await child.success()
        }
        judge(all)
        await noLeftovers(server, left)
    })
}

const told = (lock) => waitFor(() => lock.signal.aborted, { what: "the holder to hear of the theft", timeout: 60_000 })

/**
 * Thefts by a thief whose connection fails it.
 *
 * @param {(t: object) => Promise<object>} start one of support/servers.mjs
 * @param {object} [server] `loseAnswer(proxy)` drops the answer to the next theft, and all later ones;
 *   `lostTo(lock, mutex)` resolves when the holder knows of the theft
 */
export function testCutThefts (start, { loseAnswer = (proxy) => proxy.dropReplies(), lostTo = told } = {}) {
    /** `near` holds the lock and waits for it once more, `far` comes by a proxy. */
    async function robbed (t) {
        const all = await split(t, start, PATIENT)
        // so that the theft itself is one message too
        await (await all.far.lock({ steal: true })).release()
        const lock = await all.near.lock()
        const next = all.near.lock()
        await pending(all.near, 1)
        return { ...all, lock, next }
    }

    test("a theft whose answer was lost is one theft, and the thief has the lock", async (t) => {
        const { proxy, far, near, lock, next, ...rest } = await robbed(t)
        loseAnswer(proxy)
        const stealing = far.lock({ steal: true })
        await lostTo(lock, near)
        const [ { token } ] = (await near.query()).held
        await proxy.pass()
        const thief = await stealing
        assert.equal(thief.token, token)
        assert.deepEqual((await near.query()).held.map((hold) => hold.token), [ token ])
        await thief.release()
        await (await next).release()
        await over({ far, near, ...rest })
    })

    test("a theft whose answer was lost does not take the lock back from a later thief", async (t) => {
        const { proxy, far, near, lock, next, ...rest } = await robbed(t)
        loseAnswer(proxy)
        const failed = assert.rejects(far.lock({ steal: true }), { code: "ERR_LOCK_LOST", message: /it was stolen/ })
        await lostTo(lock, near)
        const last = await near.lock({ steal: true })
        await proxy.pass()
        await failed
        await last.release()
        await (await next).release()
        await over({ far, near, ...rest })
    })

    test("a theft that was given up is not sent again", async (t) => {
        const { proxy, far, near, lock, next, ...rest } = await robbed(t)
        const controller = new AbortController()
        proxy.dropRequests()
        const stealing = far.lock({ steal: true, signal: controller.signal })
        await waitFor(() => proxy.bytes.lost > 200, { what: "the theft to get lost" })
        controller.abort()
        await assert.rejects(stealing, { name: "AbortError" })
        await proxy.pass()
        assert.equal(await far.tryLock(), null)
        await lock.release()
        await (await next).release()
        await over({ far, near, ...rest })
    })

    for (const [ what, fail ] of [
        [ "when its answer is lost", "dropReplies" ],
        [ "while its question is on its way", "freeze" ],
        [ "when its question is lost", "dropRequests" ]
    ])
        test(`a thief that gives up ${what} keeps the lock from nobody`, async (t) => {
            const { proxy, far, near, lock, next, ...rest } = await robbed(t)
            const controller = new AbortController()
            if (fail === "dropReplies")
                loseAnswer(proxy)
            else
                proxy[fail]()
            const stealing = far.lock({ steal: true, signal: controller.signal })
            if (fail === "dropReplies")
                await lostTo(lock, near)
            controller.abort()
            await assert.rejects(stealing, { name: "AbortError" })
            await proxy.pass()
            if (fail === "freeze")
                await (await far.tryLock())?.release() // comes to the server behind the theft and its end
            await lock.release().catch(({ code }) => assert.equal(code, "ERR_LOCK_LOST"))
            await (await next).release()
            await over({ far, near, ...rest })
        })
}

/**
 * Releases over a network that loses them or their answers.
 *
 * @param {(t: object) => Promise<object>} start one of support/servers.mjs
 */
export function testCutReleases (start) {
    test("a release that is repeated fails if the lock was stolen before, and succeeds if its first try had an effect", async (t) => {
        const { server, proxy, far, near } = await split(t, start, PATIENT)
        for (const shared of [ false, true ]) {
            const robbed = await far.lock({ shared })
            const { lost } = proxy.bytes
            proxy.blackhole()
            const thief = await near.lock({ steal: true })
            const failed = assert.rejects(robbed.release(), { code: "ERR_LOCK_LOST" })
            await waitFor(() => proxy.bytes.lost > lost, { what: "the release to get lost" })
            await proxy.pass()
            await failed
            assert.equal(thief.signal.aborted, false)
            await thief.release()

            const lock = await far.lock({ shared })
            proxy.dropReplies()
            const released = lock.release()
            // A waiter that came first could make the release need an answer.
            await waitFor(async () => (await near.query()).held.length === 0, { what: "the release to arrive" })
            await (await near.lock()).release()
            await proxy.pass()
            await released
        }
        await far.close()
        await near.close()
        await noLeftovers(server, { ignore: /:token$|:stolen:/ })
    })
}

/**
 * A hold lasts until its holder was told of its end, in its own process: that a thief is inside meanwhile is what its larger token is for. So two
 * holds may overlap if a lock was stolen after the one was granted and before the other was, or by the other; else not.
 *
 * @param {Array<{ token: bigint, shared: boolean, steals: boolean, from: bigint, to: bigint, isLost: boolean }>} holds
 */
export function judge (holds) {
    holds.sort((a, b) => a.token < b.token ? -1 : 1)
    const stolen = [] // how many thefts there were up to and with each hold
    let thefts = 0
    holds.forEach((hold, index) => {
        assert.notEqual(hold.to, undefined, "a hold has an end")
        assert.notEqual(hold.token, holds[index - 1]?.token, "a token is given once")
        stolen.push(thefts += hold.steals ? 1 : 0)
    })
    for (const [ later, hold ] of holds.entries())
        for (let before = later - 1; before >= 0 && stolen[before] === stolen[later]; before--) {
            const other = holds[before]
            if (!(hold.shared && other.shared) && hold.from < other.to && other.from < hold.to)
                assert.fail(`two are inside and none has stolen: ${show(other)} and ${show(hold)}`)
        }
    for (const [ index, hold ] of holds.entries())
        assert.ok(!hold.isLost || stolen[index] < thefts, `lost, and nobody has stolen: ${show(hold)}`)
    assert.ok(thefts > 0 && holds.some((hold) => hold.isLost) && holds.some((hold) => !hold.steals && !hold.isLost))
}

const show = ({ token, shared, from, to }) => `${token} (${shared ? "shared" : "exclusive"}, ${from} to ${to})`
