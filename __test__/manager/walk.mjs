// A random walk over calls for several names. Which of two calls gets a further name first is open, so there is no single reference: after each step the
// coordinator must come to a state that the rules allow.
import { test } from "node:test"
import assert from "node:assert/strict"
import { legacyNumber as pgsqlKey } from "../support/legacy.mjs"
import { randomness } from "../model/reference.mjs"
import { waitFor } from "../support/waiting.mjs"
import { scaled } from "../support/scale.mjs"
import { fresh, manager } from "../support/manager/world.mjs"

const NAMES = 4, CLIENTS = 6

/** A client holds all its names, or the first ones and waits for the next. Nobody holds beside a writer, or waits for a lock that it could have. */
function judge (names, clients, { held, pending }) {
    for (const { label, call } of clients) {
        const own = (list) => names.filter((name) => list.some((info) => info.name === name && info.label === label))
        const wanted = call?.names ?? [], count = call?.set === undefined ? own(held).length : wanted.length
        assert.deepEqual([ own(held), own(pending) ], [ wanted.slice(0, count), wanted.slice(count, count + 1) ], label)
        assert.equal(call?.set !== undefined, call !== undefined && count === wanted.length, `${label} has all, and does not know`)
    }
    for (const name of names) {
        const [ holders, [ first ] ] = [ held, pending ].map((list) => list.filter((info) => info.name === name))
        assert.ok(fit(holders), `${name} is held twice`)
        assert.ok(first === undefined || !fit([ ...holders, first ]), `a waiter could have ${name}`)
    }
}

const fit = (holders) => holders.length < 2 || holders.every(({ mode }) => mode === "shared")

export function walk (world) {
    const steps = world.url("").startsWith("rpm") ? 300 : scaled(1000, 3000)
    const seed = Number(process.env.IPC_MUTEX_TEST_SEED ?? 1)

    test(`${steps} random steps with several names, from seed ${seed}: all or none, in one order, and nobody waits in vain`, async (t) => {
        const random = randomness(seed)
        const names = Array.from({ length: NAMES }, () => fresh()).sort(world.name === "pgsql" ? (a, b) => pgsqlKey(a) - pgsqlKey(b) : undefined)
        const clients = Array.from({ length: CLIENTS }, (_, at) => ({ label: `c${at}`, locks: manager(t, world, { label: `c${at}` }) }))
        const done = new Set()
        let seen = { held: [], pending: [] }

        async function ask (client) {
            const asked = Array.from({ length: 1 + random(NAMES) }, () => names[random(NAMES)]), shared = random(3) === 0
            const call = client.call = { names: names.filter((name) => asked.includes(name)), controller: new AbortController() }
            if (random(4) > 0) {
                call.ended = client.locks.lock(asked, { shared, signal: call.controller.signal }).then((set) => { call.set = set }, (error) => error)
                return "asked"
            }
            const inTheWay = [ ...seen.pending, ...seen.held.filter(({ mode }) => !shared || mode !== "shared") ]
            call.set = await client.locks.tryLock(asked, { shared })
            assert.equal(call.set === null, inTheWay.some(({ name }) => asked.includes(name)))
            client.call = call.set === null ? undefined : call
            return call.set === null ? "busy" : "free"
        }

        async function leave (client) {
            const { set, controller, ended } = client.call
            client.call = undefined
            if (random(10) === 0) {
                await client.locks.close()
                client.locks = manager(t, world, { label: client.label })
                assert.equal((set?.signal.reason ?? await ended).code, "ERR_CLOSED")
                return "closed"
            }
            if (set !== undefined)
                return set.release().then(() => "released")
            controller.abort("withdrawn")
            return ended
        }

        for (let step = 0; step < steps; step++) {
            const client = clients[random(CLIENTS)]
            done.add(await (client.call === undefined ? ask : leave)(client))
            await waitFor(async () => {
                await new Promise(setImmediate)
                judge(names, clients, seen = await client.locks.query())
                return true
            }, { timeout: 60_000, every: 2, retryAssertions: true, what: `a legal state after step ${step}` })
        }
        assert.deepEqual(done, new Set([ "asked", "busy", "free", "closed", "released", "withdrawn" ]))
    })
}
