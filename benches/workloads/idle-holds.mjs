// A process with many interruptible holds that do nothing, and another that interrupts some of them.
import { once } from "node:events"
import { now, sleep } from "../harness/clock.mjs"

/** Milliseconds between two interrupts. A prime, so that they fall on all phases of a poll. */
const SPACING = 37

const calls = [], stopped = new Map(), { promise: left, resolve: leave } = Promise.withResolvers()

/** @returns {Promise<string[]>} the names, when all are held. Each hold lasts until it is stopped, or until `endIdle()` */
export async function holdIdle ({ client, count }) {
    const names = Array.from({ length: count }, (_, at) => `idle:${process.pid}:${at}`)
    await Promise.all(names.map((name) => new Promise((started, failed) => {
        const call = client.under(name, async (stopping) => {
            started()
            await Promise.race([ once(stopping, "abort").then(() => stopped.set(name, now())), left ])
        })
        calls.push(call.catch(failed))
    })))
    return names
}

/** @returns {Promise<Map<string, number>>} when each interrupted hold noticed it, by name */
export async function endIdle () {
    leave()
    await Promise.all(calls)
    return stopped
}

/** @returns {Promise<number[]>} when each name was asked for, once all have been taken over */
export async function interruptEach ({ client, names }) {
    const interrupt = (name) => client.under(name, () => {})
    await interrupt(`warm-up:${process.pid}`)
    return Promise.all(names.map(async (name, at) => {
        await sleep(at * SPACING)
        const asked = now()
        await interrupt(name)
        return asked
    }))
}
