// How long a lock takes to pass from one process to another.
import { Agent, withAgents } from "./agents.mjs"
import { latency } from "./alone.mjs"
import { now, sleep } from "./clock.mjs"
import { Overlap } from "./exclusion.mjs"
import { percentile } from "./statistics.mjs"

/** Milliseconds. A hold of a fixed length would always end at the same point of a polling waiter's interval. */
const holdTime = () => 2 + 10 * Math.random()

let runs = 0
/** A lock that nobody has used before, so that nothing is left of another run. */
export const freshId = (name) => `bench-${name}-${++runs}`

/**
 * A `Load`: one process holds the lock while another waits, and then they swap.
 * Its times are nanoseconds from the call of release() in one process to the end of acquire() in the other.
 */
export const handOver = {
    processes: 2, slices: 8,
    async start ([ holder, waiter ], contender) {
        const id = freshId("handover"), times = []
        await holder.call("prime", { id, first: true })
        await waiter.call("prime", { id })
        const swap = async (hold) => {
            const granted = waiter.call("acquire", { id })
            await sleep(hold)
            const left = await holder.call("release", { id })
            const time = await granted - left
            if (time < 0)
                throw new Overlap(`${contender.name}: granted ${-time} ns before the holder let go`);
            [ holder, waiter ] = [ waiter, holder ]
            return time
        }
        // Nobody holds the lock between slices, since a peer without renewal could lose it.
        const run = async (milliseconds, hold) => {
            const measured = [], deadline = now() + milliseconds * 1e6
            await holder.call("acquire", { id })
            do
                measured.push(await swap(hold()))
            while (now() < deadline)
            await holder.call("release", { id });
            // Some floors pass a token, which is now with the other process.
            [ holder, waiter ] = [ waiter, holder ]
            return measured
        }
        await run(150, () => 1)
        return {
            async slice () {
                const measured = await run(80, holdTime)
                times.push(...measured)
                return measured.length
            },
            values: () => latency(times)
        }
    }
}

/** A `Load`: one process holds the lock until the call of another stops it. Its times are nanoseconds from that call to the start of its function. */
export const takeOver = {
    processes: 2, slices: 15,
    async start ([ holder, newcomer ], contender) {
        const name = freshId("takeover"), times = []
        const swap = async () => {
            await holder.call("takeOver", { name })
            // A holder polls every 200 ms, and the call must come at any point of that interval.
            await sleep(200 * Math.random())
            const { asked, entered } = await newcomer.call("takeOver", { name }), left = await holder.call("endTurn")
            if (entered < left)
                throw new Overlap(`${contender.name}: granted ${left - entered} ns before the holder let go`)
            await newcomer.call("endTurn")
            return entered - asked
        }
        await swap()
        return {
            async slice () {
                times.push(await swap())
                return 1
            },
            values: () => latency(times)
        }
    }
}

/** @returns nanoseconds from the SIGKILL of a holder to the end of acquire() in the process that waited; the median of several */
export async function killed (contender, target, { quick }) {
    const times = []
    while (times.length < (quick ? 3 : 9))
        await withAgents(1, contender, target, async (waiter) => {
            const id = freshId("killed"), holder = new Agent(contender, target)
            await holder.call("open")
            await holder.call("acquire", { id })
            await waiter.call("prime", { id })
            const granted = waiter.call("acquire", { id })
            await sleep(50)
            const left = now()
            process.kill(holder.pid, "SIGKILL")
            times.push(await granted - left)
            await holder.exited
        })
    return { p50: percentile(times, 0.5) }
}
