// Callers that never leave their lock idle, for harness/alone.mjs. Between two slices, the holders pause inside their function,
// and the waiters stay queued. So a slice is as short with 10,000 callers as with one. As in local.mjs, the time is CPU time.
import { Overlap } from "../harness/exclusion.mjs"
import { spent } from "./local.mjs"

/** Nanoseconds of CPU time until everything is compiled. */
const WARM_UP = 2e9
/** Readings of the clock per slice. A reading takes as long as a fast call. */
const READINGS = 20

class Callers {
    /** The calls so far. */
    count = 0
    #ended
    #isStopping = false
    #deadline = Infinity
    #stride = 1
    #nextReading = 0
    /** Resolves at the end of the slice. */
    #end
    /** Between two slices, what the holders wait for. */
    #pause = Promise.withResolvers()

    /** @param {string[]} names one for each caller */
    constructor (client, names) {
        this.#ended = Promise.all(names.map(async (name) => {
            while (!this.#isStopping)
                await client.under(name, this.#work)
        }))
    }

    #work = async () => {
        if (++this.count >= this.#nextReading && this.#pause === undefined && !this.#isStopping)
            this.#readClock()
        if (this.#pause !== undefined)
            await this.#pause.promise
    }

    #readClock () {
        this.#nextReading = this.count + this.#stride
        if (performance.now() < this.#deadline)
            return
        this.#pause = Promise.withResolvers()
        this.#end.resolve()
    }

    #resume () {
        this.#pause.resolve()
        this.#pause = undefined
    }

    /** @returns {Promise<number>} the number of calls */
    async run (milliseconds) {
        const before = this.count
        this.#deadline = performance.now() + milliseconds
        this.#nextReading = 0
        this.#end = Promise.withResolvers()
        this.#resume()
        await Promise.race([ this.#end.promise, this.#ended ])
        this.#stride = Math.ceil((this.count - before) / READINGS)
        return this.count - before
    }

    stop () {
        this.#isStopping = true
        this.#resume()
        return this.#ended
    }
}

/** Fails if more than `permits` callers are inside at once. */
async function proveLimit (client, permits) {
    let inside = 0
    await Promise.all(Array.from({ length: 50 }, () => client.under("proof", async () => {
        if (++inside > permits)
            throw new Overlap(`${inside} holders of ${permits} permits`)
        await new Promise(setImmediate)
        inside--
    })))
}

/** @type {{ callers: Callers, before: number, begun: number }} an agent takes part in one round */
let round

/** @param {{ callers?: number, names?: number, milliseconds: number }} argument the callers are spread over `names`. `milliseconds` is that of a slice */
export async function prepareSteady ({ client, callers: length = 1, names = 1, milliseconds }) {
    // The contenders of a row may share a store, and a paused holder must not block those of another process.
    const callers = new Callers(client, Array.from({ length }, (_, at) => `order:${process.pid}:${at % names}`))
    const warm = spent() + WARM_UP
    while (spent() < warm || callers.count < 2 * length)
        await callers.run(milliseconds)
    round = { callers, before: callers.count, begun: spent() }
}

export const steadySlice = ({ milliseconds }) => round.callers.run(milliseconds)

/** @returns {Promise<{ perSecond: number }>} of all callers together */
export async function finishSteady ({ client, target }) {
    const { callers, before, begun } = round, perSecond = (callers.count - before) / (spent() - begun) * 1e9
    await callers.stop()
    if (client.excludes !== false)
        await proveLimit(client, target.permits ?? 1)
    return { perSecond }
}
