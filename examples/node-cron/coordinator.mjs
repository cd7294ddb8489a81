// A run coordinator for node-cron 4.6 or newer. It holds the job's lock until the run has ended.

/** @param {import("ipc-mutex").LockManager} locks */
export const coordinator = (locks, running = new Map()) => ({
    /** @type {(key: string) => Promise<boolean>} the key is <name>:<planned time> */
    shouldRun: (key) => new Promise((answer, fail) => {
        const name = key.slice(0, -25), at = new Date(key.slice(-24))
        const run = () => new Promise((complete) => { running.set(key, complete); answer(true) })
        locks.once(name, { at }, run)
            .then(() => answer(false), fail)
            .finally(() => running.delete(key))
    }),
    /** @param {string} key */
    onComplete: (key) => running.get(key)()
})
