// One process of a mixed fleet, with a semaphore of five permits and a job. It can also reserve names.
// Arguments: the package's main file, the URL, a label, the name of the semaphore and the job.
import { once } from "node:events"
import { createRequire } from "node:module"

const [ , , main, url, label, subject ] = process.argv
const { LockManager } = createRequire(import.meta.url)(main)
const locks = new LockManager(url, { label }), semaphore = locks.semaphore(subject, { permits: 5 })
await locks.open()
const holds = []
const aborted = (signal) => signal.aborted ? Promise.resolve(signal.reason) : once(signal, "abort").then(() => signal.reason)
let running, endJob, held

const calls = {
    async lock (weight) {
        const hold = await semaphore.lock({ weight })
        holds.push(hold)
        return hold.token
    },
    /** Releases the oldest hold. */
    release: () => holds.shift().release(),
    async fits ({ weight, permits = 5 }) {
        const tried = await locks.semaphore(subject, { permits }).tryLock({ weight })
        await tried?.release()
        return tried !== null
    },
    query: () => semaphore.query(),
    /** The names of all held locks. */
    list: async () => (await locks.query()).held.map(({ name }) => name),
    /** Resolves to the token, or to null. */
    reserve: async ({ name, ms, owner }) => (await locks.tryReserve(name, ms, { owner }))?.token ?? null,
    /** Resolves to the tokens, or to null. */
    reserveAll: async ({ names, ms, owner }) => (await locks.tryReserve(names, ms, { owner }))?.tokens ?? null,
    extend: async ({ name, ms }) => (await locks.reservation(name)).extend(ms),
    find: (name) => locks.reservation(name).then((found) => found && { owner: found.owner, token: found.token, expires: found.expires }),
    unreserve: async (name) => (await locks.reservation(name)).release(),
    /** Takes the lock of that name. */
    async hold (options) {
        try {
            held = await locks.lock(subject, options)
            return "held"
        }
        catch ({ code }) {
            return code
        }
    },
    unhold: () => held.release().then(() => "kept", ({ code }) => code),
    isWaiting: async () => (await locks.query()).pending.some(({ name, pid }) => name === subject && pid === process.pid),
    interrupt: () => locks.interrupt(subject),
    stopped: () => aborted(held.stopping).then(({ code }) => code),
    once: async (options) => (await locks.once(subject, options, () => {})).reason ?? "ran",
    fail: (options) => locks.once(subject, options, () => Promise.reject(new Error("failed"))).catch(({ message }) => message),
    lastRun: () => locks.lastRun(subject),
    schedule: (options) => void locks.schedule(subject, options, () => {}),
    nextRun: () => locks.nextRun(subject),
    isLocked: () => locks.isLocked(subject),
    /** A hundred writes start a sweep of reservations, and `close()` waits for it. */
    async sweep () {
        for (let write = 0; write < 100; write++)
            await (await locks.tryReserve(`${subject}:swept`, 600_000)).release()
        await locks.close()
    },
    /** Starts a job that lasts until `finish`. */
    begin: (options) => new Promise((begun) => {
        running = locks.once(subject, options, () => new Promise((resolve) => {
            endJob = resolve
            begun()
        }))
    }),
    finish () {
        endJob()
        return running
    }
}
process.on("message", async ({ name, options }) => process.send({ name, result: await calls[name](options) }))
process.send("open")
