// Takes the marks and reservations of main.mjs to another server or store. Run it while no process uses either store. After a failure, run it again.
//
//     REDIS_URL=redis://localhost node move.mjs <the URL used so far> <the next URL>
import { LockManager } from "ipc-mutex"
import { SEATS, database, resetFence } from "./database.mjs"

// Your names, with their prefix. `ipc-mutex status --jobs` and `ipc-mutex status` list them; include the reservations of both stores.
const JOBS = [ "billing", "report" ], RESERVATIONS = [ ...SEATS, "report:ok" ]

/** A reservation without an end expires at the largest Date. */
const timeLeft = ({ expires }) => expires >= 8.64e15 ? Infinity : Math.max(expires - Date.now(), 1)

const from = new LockManager(process.argv[2]), to = new LockManager(process.argv[3])

for (const name of JOBS)
    if (await to.lastPeriod(name) > await from.lastPeriod(name))
        throw new Error(`"${name}" ran later in the next store: give the URL used so far first`)

for (const name of JOBS) {
    const at = await from.lastPeriod(name)
    // An empty run marks the period, and lowers no mark.
    if (at !== null && (await to.once(name, { at }, () => {})).reason === "running")
        throw new Error(`a process holds "${name}" in the next store: stop it`)
}

for (const name of RESERVATIONS) {
    const current = await from.reservation(name), leftover = await to.reservation(name)
    // On the way back, the store still has reservations that were released elsewhere.
    if (leftover?.owner !== current?.owner)
        await leftover?.release()
    if (current !== null)
        await to.reserve(name, timeLeft(current), { owner: current.owner, timeout: 20_000 })
}

// The next store's tokens may be smaller.
await resetFence()

await Promise.all([ from.shutdown(), to.shutdown(), database.quit() ])
console.log("moved")
