// One instance with a monthly job, on a clock that the test sets. Arguments: the package's main file, the URL, a label, the job's name, the time,
// and other options of the job as JSON.
import { once } from "node:events"
import { createRequire } from "node:module"

const [ , , main, url, label, name, begun, options = "{}" ] = process.argv, require = createRequire(main)
const { LockManager } = require(main), aborts = require("./lib/core/aborts.js"), { sleep } = aborts
let now = Number(begun)
Date.now = () => now
aborts.sleep = (length, ...rest) => sleep(Math.min(length, 10), ...rest)

const locks = new LockManager(url, { label }), log = []
process.on("warning", ({ code, message }) => code?.startsWith("IPC_MUTEX_SCHEDULE") && log.push(message))
const onError = (error) => error.message === "injected" || log.push(error.message)
const monthly = { cron: "0 3 1 * *", timeZone: "Europe/Berlin", retry: true, catchUp: "each", maxDelay: 1e11, onError }
const { firstBehaviour = "succeed", ...given } = JSON.parse(options)
let behaviour = firstBehaviour
locks.schedule(name, { ...monthly, ...given }, async (run) => {
    if (behaviour === "fail")
        throw new Error("injected")
    if (behaviour === "hand over")
        return await once(run.stopping, "abort")
    log.push(given.cron === undefined ? run.period.getUTCMonth() + 1 : run.period.getUTCDate())
})

const calls = {
    setClock: (time) => { now = time },
    behave: (given) => { behaviour = given },
    nextRun: () => locks.nextRun(name),
    lastRun: () => locks.lastRun(name),
    jobStatus: () => locks.jobStatus(name),
    unschedule: () => locks.unschedule(name),
    stop: () => locks.shutdown().then(() => log)
}
process.on("message", async ({ name: call, options }) => process.send({ name: call, result: await calls[call](options) }))
process.send("open")
