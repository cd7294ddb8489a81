// A process whose locks are recorded. Arguments: the package's main file, the URL, an unused one, a label.
import { createRequire } from "node:module"
import os from "node:os"
import { waitFor } from "../../support/waiting.mjs"
import { PERMITS } from "./subjects.mjs"

os.hostname = () => "web-1"
const [ , , main, url, , label ] = process.argv
const locks = new (createRequire(import.meta.url)(main).LockManager)(url, { label })
await locks.open()
const holds = new Map()

const request = ({ name, ...options }) => options.weight ? locks.semaphore(name, { permits: PERMITS }).lock(options) : locks.lock(name, options)

const calls = {
    /** Answers at once; `granted` waits for the hold. */
    ask: (options) => void holds.set(options.name, request(options)),
    granted: async (name) => void await holds.get(name),
    /** Makes all requests at once, and waits for them. */
    lock: async (all) => void await Promise.all(all.map((options) => holds.set(options.name, request(options)).get(options.name))),
    release: async (name) => (await holds.get(name)).release(),
    async reserve ({ name, owner, ms, extendTo, isReleased }) {
        const reservation = await locks.tryReserve(name, ms, { owner })
        if (extendTo !== undefined)
            await reservation.extend(extendTo)
        if (isReleased)
            await reservation.release()
    },
    /** Answers at the end of the run, or when its function hangs. */
    run: ({ name, end, at }) => new Promise((resolve) => {
        const ends = { returns () {}, throws: () => Promise.reject(new Error("failed")), hangs: () => new Promise(() => resolve()) }
        locks.once(name, { at, record: true }, ends[end]).then(resolve, () => resolve())
    }),
    /** Schedules a job until its plan is stored. */
    async plan ({ name, ...options }) {
        const stop = new AbortController(), ended = locks.schedule(name, { ...options, signal: stop.signal }, () => {})
        await waitFor(() => locks.nextRun(name), { what: "the plan" })
        stop.abort()
        await ended
    },
    async steer ({ name, steps }) {
        const stop = new AbortController(), options = { cron: "0 3 1 JUL *", timeZone: "Asia/Tokyo", retry: true, signal: stop.signal }
        let step
        const ended = locks.schedule(name, options, (run) => step === "stops" ? run.stopping && stop.abort() : Promise.reject(new Error("failed")))
        for (step of steps)
            await (step === "unschedule" ? locks.unschedule(name) : locks.runNow(name).catch(() => {}))
        await ended
    },
    /** Schedules an interval until its first run has failed. */
    failFirstRun ({ name }) {
        const stop = new AbortController(), options = { cron: "@every 365d", immediately: true, retry: true, signal: stop.signal, onError: () => stop.abort() }
        return locks.schedule(name, options, () => Promise.reject(new Error("failed")))
    },
    interrupt: (name) => locks.interrupt(name),
    once: ({ name, ...options }) => locks.once(name, options, () => {})
}
process.on("message", async ({ name, options }) => process.send({ name, result: await calls[name](options) }))
process.send("open")
