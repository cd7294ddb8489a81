// A worker of node:cluster for prometheus-cluster.test.mjs. It gets `[ command, ...arguments ]`, and answers "done".
import { LockManager } from "ipc-mutex"
import { measureLocks } from "ipc-mutex/prometheus"
import * as client from "prom-client"

// This makes prom-client answer the primary.
new client.AggregatorRegistry()
let locks

const COMMANDS = {
    measure (url, options) {
        locks = new LockManager(url)
        measureLocks(client, { locks, ...options })
    },
    setTime (seconds) {
        Date.now = () => 1000 * seconds
    },
    ageHolds (seconds) {
        const now = performance.now.bind(performance)
        Object.defineProperty(performance, "now", { value: () => now() + 1000 * seconds, configurable: true })
    },
    lock: (name, options) => locks.lock(name, options),
    wait: (name) => void locks.lock(name),
    lead: (name) => new Promise((resolve) => locks.lead(name, () => new Promise(() => resolve()))),
    succeed: (name) => locks.once(name, { every: 1000 }, () => {}),
    schedule: (name, cron) => void locks.schedule(name, { cron, onError () {} }, () => Promise.reject(new Error("no database"))),
    skip: (job) => process.emit("warning", Object.assign(new Error("skipped"), { code: "IPC_MUTEX_SCHEDULE_MISSED", detail: JSON.stringify({ job }) })),
    reset: () => client.register.resetMetrics()
}

process.on("message", async (message) => {
    if (!Array.isArray(message))
        return
    const [ command, ...args ] = message
    await COMMANDS[command](...args)
    process.send("done")
})
process.send("done")
