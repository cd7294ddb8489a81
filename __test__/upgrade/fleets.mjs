// Processes of the previous release and of this tree on the same locks. scripts/test-upgrade.mjs runs it, with that release's folder and the stores to try.
import assert from "node:assert/strict"
import { test } from "node:test"
import { PATIENT, freshId, waiting } from "../support/world.mjs"
import { startChild, waitFor } from "../support/children.mjs"
import { History, check } from "../support/history.mjs"
import { whyLeftOut } from "../support/install.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { contractStores } from "../support/servers.mjs"
import { testCopiesOn, testLocalCopies } from "./copies.mjs"
import { HAND_OVERS } from "./hand-overs.mjs"
import { sharesInterrupts } from "./interrupts.mjs"
import { interruptsInOrder } from "./interrupt-history.mjs"
import { MARKS } from "./marks.mjs"
import { movesToScheduled } from "./nestjs.mjs"
import { RELEASES, mutexes as fleet } from "./releases.mjs"
import { startStore } from "./recordings/stores.mjs"
import { leavesReservations, sharesCarts, sweepsBesideReservations } from "./reservations.mjs"
import { ROLLS, roll } from "./roll.mjs"
import { besidePlan, besideRun } from "./runs.mjs"
import { sharesInterval, sharesSchedule } from "./schedules.mjs"
import { SEMAPHORES, contendForPermits } from "./semaphores.mjs"

const only = process.argv.slice(3)
const ORDERS = [ [ "earlier", "current" ], [ "current", "earlier" ] ]
const SHARED = { shared: true }
const STORES = [ "lpm", ...Object.keys(contractStores) ]

const hasRecords = (name) => contractStores[name]?.capabilities.includes("records")

function whyNot (name) {
    const software = contractStores[name]?.software
    return software && whyLeftOut(software)
}

async function start (t, name) {
    if (name === "lpm") {
        const dir = encodeURIComponent(lockFolder(t))
        return { url: (id) => `lpm:${id}?dir=${dir}` }
    }
    return await startStore(t, name)
}

/** Each runs twice, with the releases swapped. */
const SCENES = {
    async "acquire() excludes, and hands over" (t, url, one, other) {
        const [ holder, waiter ] = await fleet(t, url, one, other)
        await holder.acquire()
        assert.deepEqual([ await waiter.isFree(), await waiter.isFree(SHARED) ], [ false, false ])
        const granted = waiter.acquire()
        await waiting(holder, 1)
        await holder.release()
        await granted
        assert.equal(await holder.isFree(), false)
        await waiter.release()
    },

    async "a call's label shows in both releases" (t, url, one, other) {
        const members = await fleet(t, url, one, other), [ holder, waiter ] = members
        const labelOf = ({ id }) => `debit ${id}`, optionsOf = (member) => ({ label: labelOf(member) })
        await holder.lock(optionsOf(holder))
        const granted = waiter.lock(optionsOf(waiter))
        await waiting(holder, 1)
        for (const [ present, next ] of [ [ holder, granted ], [ waiter ] ]) {
            for (const observer of members)
                assert.deepEqual((await observer.query()).held.map(({ label }) => label), [ labelOf(present) ])
            await present.release()
            await next
        }
    },

    async "readers share, and keep writers out until the last one leaves" (t, url, one, other) {
        const [ first, last, writer ] = await fleet(t, url, one, other, other)
        await first.lock(SHARED)
        assert.equal(await writer.isFree(), false)
        const token = await last.lock(SHARED)
        assert.deepEqual((await writer.query()).held.map(({ mode }) => mode), [ "shared", "shared" ])
        await first.release()
        assert.deepEqual([ await first.isFree(), await writer.isFree() ], [ false, false ])
        const granted = first.lock()
        await waiting(writer, 1)
        await last.release()
        assert.ok(await granted > token)
    },

    async "query() shows the queue, which is served in order with growing tokens" (t, url, one, other) {
        const [ holder, reader, writer ] = await fleet(t, url, one, other, one)
        const first = await holder.lock()
        const second = reader.lock(SHARED)
        await waiting(holder, 1)
        const third = writer.lock()
        await waiting(holder, 2)
        const brief = ({ mode, pid, label }) => [ mode, pid, label ]
        for (const observer of [ holder, reader ]) {
            const { held, pending } = await observer.query()
            assert.deepEqual(held.map(brief), [ [ "exclusive", holder.pid, one ] ])
            assert.deepEqual(pending.map(brief), [ [ "shared", reader.pid, other ], [ "exclusive", writer.pid, one ] ])
        }
        await holder.release()
        assert.ok(await second > first)
        await reader.release()
        assert.ok(await third > await second)
    }
}

/** Two processes of each release contend, and the checker judges their histories. */
async function contend (t, url, { rounds = 40, objects = 2, ...options }) {
    // All start behind this hold, so that no process is done before the last one has begun.
    const [ starter ] = await fleet(t, url, "current")
    await starter.lock()
    const children = await Promise.all([ "earlier", "current", "earlier", "current" ].map((release, number) =>
        startChild(t, new URL("../conformance/contender.mjs", import.meta.url),
            [ JSON.stringify({ main: RELEASES[release], url, owner: `${release}-${number}`, rounds, objects, ...options }) ])))
    await waitFor(async () => new Set((await starter.query()).pending.map(({ pid }) => pid)).size === children.length, { what: "all processes to wait" })
    await starter.release()
    const reports = await Promise.all(children.map((child) => child.message("history", { timeout: 400_000 })))
    const seen = check(reports.map(({ history }) => History.from(history)), { order: "none", tokens: true })
    assert.equal(seen.grants + seen.cancelled, children.length * objects * rounds)
}

testLocalCopies()

for (const name of only.length > 0 ? only : STORES)
    test(name, { skip: whyNot(name) }, async (t) => {
        assert.ok(STORES.includes(name), `the stores are ${STORES.join(", ")}`)
        const store = await start(t, name)
        const url = () => store.url(freshId(), PATIENT)
        for (const [ title, scene ] of Object.entries(SCENES))
            for (const [ one, other ] of ORDERS)
                await t.test(`${title}: the ${one} release first`, (t) => scene(t, url(), one, other))
        await t.test("writers never overlap, and tokens grow", (t) => contend(t, url(), {}))
        await t.test("the same among readers and waiters that give up", (t) => contend(t, url(), { sharedEvery: 3, cancelEvery: 5 }))
        const place = (params) => store.url("", { ...PATIENT, ...params })
        await testCopiesOn(t, name, url, place())
        for (const [ title, scene ] of Object.entries({ ...MARKS, ...SEMAPHORES }))
            for (const [ one, other ] of ORDERS)
                await t.test(`${title}: the ${one} release first`, (t) => scene(t, place, one, other))
        await t.test("under contention, permits reach the limit and never pass it", (t) => contendForPermits(t, place))
        await t.test("reservations: the earlier release's locks, jobs and queries leave them alone", (t) => leavesReservations(t, store, PATIENT))
        await t.test("the earlier release finds, extends and releases the seats of a cart, and races for them", (t) => sharesCarts(t, place()))
        for (const [ one, other ] of ORDERS)
            await t.test(`an interrupt by the ${one} release reaches the other one, and spares plain calls`, (t) => sharesInterrupts(t, place(), one, other))
        await t.test("both releases share a schedule through an upgrade and a rollback", (t) => sharesSchedule(t, place()))
        await t.test("both releases share a first run and an interval", (t) => sharesInterval(t, place()))
        if ([ "redis", "pgsql+table" ].includes(name))
            await t.test("NestJS moves from @Cron with @Once to @Scheduled, and each night runs once", (t) =>
                movesToScheduled(t, place(), RELEASES.earlier, name === "redis" ? {} : { retry: true, record: true }))
        if ([ "redis", "pgsql+table" ].includes(name))
            await t.test("under jitter and cuts, an interrupt of either release stops only the calls before it", (t) => interruptsInOrder(t, store))
        for (const each of ROLLS.filter(({ store }) => store === name))
            await t.test(`a busy fleet is upgraded and rolled back, process by process, on ${each.on}`, (t) => roll(t, each))
        if (!hasRecords(name))
            return
        await t.test("reservations, runs and plans: the earlier release's sweep leaves them alone", (t) =>
            besideRun(t, place(), () => besidePlan(t, place(), () => sweepsBesideReservations(t, store, PATIENT))))
        for (const [ title, scene ] of Object.entries(HAND_OVERS))
            for (const [ one, other ] of ORDERS)
                await t.test(`${title}: the ${one} release first`, (t) => {
                    const id = freshId()
                    return scene(t, (params) => store.url(id, { ...PATIENT, ...params }), one, other)
                })
        await t.test("holds never overlap when each process has many waiters", (t) => contend(t, url(), { rounds: 10, objects: 8, sharedEvery: 4 }))
    })
