// A run coordinator for node-cron 4.6 or newer. It holds the job's lock until the run has ended.
// Load node-cron as your tasks do: `import` and `require()` each have their own list of tasks.
import { getTasks } from "node-cron"

/**
 * Rejects after `completion` if the run has thrown. node-cron tells that only to the task's listeners.
 * @param {string} name
 * @param {Date} at
 * @param {Promise<unknown>} completion
 */
async function outcomeOf (name, at, completion) {
    const tasks = [ ...getTasks().values() ].filter((task) => task.name === name)
    if (tasks.length === 0)
        console.error(`node-cron does not list the task ${name}, so its failures count as successes`)
    /** @type {unknown[]} */
    const errors = []
    /** @param {import("node-cron").TaskContext} context */
    const onFailure = ({ date, execution }) => {
        if (execution?.reason === "scheduled" && date.getTime() === at.getTime())
            errors.push(execution.error)
    }
    tasks.forEach((task) => task.on("execution:failed", onFailure))
    await completion
    tasks.forEach((task) => task.off("execution:failed", onFailure))
    if (errors.length > 0)
        throw errors[0]
}

/** @param {import("ipc-mutex").LockManager} locks */
export const coordinator = (locks, running = new Map()) => ({
    /** @type {(key: string) => Promise<boolean>} the key is <name>:<scheduled time> */
    shouldRun: (key) => new Promise((answer, fail) => {
        const name = key.slice(0, -25), at = new Date(key.slice(-24))
        const run = () => outcomeOf(name, at, new Promise((complete) => { running.set(key, complete); answer(true) }))
        locks.once(name, { at }, run)
            .then(() => answer(false), fail)
            .finally(() => running.delete(key))
    }),
    /** @param {string} key */
    onComplete: (key) => running.get(key)()
})
