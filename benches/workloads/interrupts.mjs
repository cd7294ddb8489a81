// Calls that hold a lock until a newer call stops them.
import { once } from "node:events"
import { now } from "../harness/clock.mjs"

/** @type {{ ended: Promise<number>, leave: () => void }} the last call of this process */
let last

/** @returns {Promise<{ asked: number, entered: number }>} when the function has started. It then runs until it is stopped, or until `endTurn()` */
export function takeOver ({ client, name }) {
    const asked = now(), started = Promise.withResolvers(), { promise: left, resolve: leave } = Promise.withResolvers()
    const ended = client.under(name, async (stopping) => {
        started.resolve({ asked, entered: now() })
        if (!stopping.aborted)
            await Promise.race([ once(stopping, "abort"), left ])
        return now()
    })
    ended.catch(started.reject)
    last = { ended, leave }
    return started.promise
}

/** @returns {Promise<number>} when the function of the last call returned */
export function endTurn () {
    last.leave()
    return last.ended
}
