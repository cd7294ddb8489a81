// A process on one side of a partition. It leads, holds one lock for good, takes turns at another, and runs two jobs.
// Arguments (JSON): { url, owner, file }. Its history goes to `file`, where each run of a job is a hold of the id "<job> <period>".
import { setTimeout as sleep } from "node:timers/promises"
import { LockManager } from "../../index.mjs"
import { History, now } from "../support/history.mjs"
import { waitFor } from "../support/waiting.mjs"

/** Milliseconds between two calls, and between two checks of a hold. */
const PACE = 100
/** Milliseconds. Both sides ask for each period several times. */
const PERIOD = 1000

const { url, owner, file } = JSON.parse(process.argv[2])
const locks = new LockManager(url), history = new History({ file })
/** For each id that is held, the last moment at which its signal was not aborted. */
const believed = new Map()
let isStopped = false

/** Records a hold that lasts `checks` times the pace, or until its loss. Each moment is read before the signal, so a stall cannot prolong the record. */
async function hold (id, lock, checks) {
    for (let at = now(), left = checks; !lock.signal.aborted && !isStopped; at = now()) {
        if (!believed.has(id)) {
            history.ask(id, owner, { at })
            history.grant(id, owner, { at, token: lock.token })
        }
        believed.set(id, at)
        if (left-- === 0)
            break
        await sleep(PACE)
    }
    end(id)
}

function end (id) {
    if (believed.has(id))
        history.release(id, owner, { at: believed.get(id) })
    believed.delete(id)
}

function runOnce (job, period) {
    return locks.once(job, { at: new Date(period * PERIOD) }, (lock) => {
        const id = `${job} ${period}`, at = now()
        if (!isStopped) {
            history.ask(id, owner, { at })
            history.grant(id, owner, { at })
            history.release(id, owner, { at })
        }
        return hold(job, lock, 1)
    })
}

async function repeat (call) {
    for (; ; await sleep(PACE))
        await call().catch((error) => console.error(error.code, error.message))
}

process.on("message", () => {
    isStopped = true
    for (const id of believed.keys())
        end(id)
    process.send("stopped")
})
await waitFor(() => runOnce("single", 1), { timeout: 240_000, what: "the single job to be done" })
process.send("ready")

await Promise.all([
    () => locks.lead("leader", (term) => hold("leader", term, Infinity)),
    () => locks.withLock("held", (lock) => hold("held", lock, Infinity)),
    () => locks.withLock("turns", (lock) => hold("turns", lock, 1)),
    () => runOnce("single", 1).then(() => sleep(PERIOD)),
    () => runOnce("periodic", Number(now() / 1_000_000n / BigInt(PERIOD))).then(() => sleep(PERIOD / 4))
].map(repeat))
