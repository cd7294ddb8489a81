// An instance with a new job, on a clock that the test sets. Arguments: the URL, the job's name, the time. A run lasts until the test ends it.
import { LockManager } from "../../index.mjs"
import { waitFor } from "../support/waiting.mjs"
import { steerClock } from "./clock.mjs"

const [ url, name, date ] = process.argv.slice(2), clock = steerClock(undefined, date), locks = new LockManager(url), log = []
let mayFinish = false

async function job (run) {
    log.push(`start ${run.period.toJSON()}`)
    await waitFor(() => mayFinish || run.stopping.aborted, { timeout: 600_000 })
    run.stopping.throwIfAborted()
    log.push("end")
}

const calls = {
    async schedule () {
        locks.schedule(name, { cron: "@every 365d", immediately: true, retry: true, onError: ({ message }) => log.push(message) }, job)
        await waitFor(() => clock.readings > 0 || log.length > 0, { timeout: 600_000 })
    },
    tick: () => { clock.now += 1000 },
    finish: () => { mayFinish = true },
    shutdown: () => locks.shutdown()
}
process.on("message", async (call) => {
    await calls[call]()
    process.send({ name: call, log })
})
process.send("started")
