// Replaces `redlock.acquire([ name ], 2000)` in a running fleet, with one function for each stage of the rolling deploy.
import { setTimeout as sleep } from "node:timers/promises"
import { LockManager } from "ipc-mutex"
import Redlock from "redlock"

const DURATION = 2000, TIMEOUT = 10_000

/** `client` is the ioredis client that redlock uses today. */
export function createLocks (client, step) {
    const redlock = new Redlock([ client ], { retryCount: 0 })
    const locks = LockManager.fromRedis(client)
    // If this release fails, the key expires by itself.
    const releaseOld = (old) => old.release().catch(() => {})

    const steps = {
        // Today's code.
        async redlock (name, work) {
            const old = await redlock.acquire([ name ], DURATION, { retryCount: TIMEOUT / 50, retryDelay: 50, retryJitter: 25 })
            try {
                return await work({})
            }
            finally {
                await releaseOld(old)
            }
        },

        // The first deploy: the new lock outside, and the old lock inside.
        both: (name, work) => steps.new(name, async (lock) => {
            const deadline = Date.now() + TIMEOUT
            for (;;) {
                await lock.extend(DURATION)       // the wait for the old lock must not use up the new one
                const old = await redlock.acquire([ name ], DURATION).catch((error) => {
                    if (Date.now() > deadline)
                        throw error
                })
                if (old !== undefined) {
                    try {
                        return await work(lock)
                    }
                    finally {
                        await releaseOld(old)
                    }
                }
                await sleep(50)
            }
        }),

        // The second deploy, and all that remains after the switch.
        new: (name, work) => locks.withLock(name, { maxHold: DURATION, timeout: TIMEOUT }, work)
    }
    return { withLock: steps[step], shutdown: () => locks.shutdown() }
}
