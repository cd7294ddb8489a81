// Takes the marks and reservations of main.mjs to another server or store. Run it while no process uses either store. After a failure, run it again.
//
//     PREFIX=shop: REDIS_URL=redis://localhost node move.mjs <the URL used so far> <the next URL>
import { LockManager } from "ipc-mutex"
import { SEATS, database, setFence } from "./database.mjs"

// The names as your program writes them. `ipc-mutex status --jobs` and `ipc-mutex status` list them with their prefix.
const JOBS = [ "billing", "report" ], RESERVATIONS = SEATS
const { PREFIX: prefix = "" } = process.env

/** A reservation without an end expires at the largest Date. */
const timeLeft = ({ expires }) => expires >= 8.64e15 ? Infinity : Math.max(expires - Date.now(), 1)
/** once() takes whole seconds, and a mark of 2.12.0 can have milliseconds. */
const inWholeSeconds = (at) => new Date(Math.ceil(at / 1000) * 1000)

if (process.argv.length !== 4)
    throw new Error("give the URL used so far, and the next URL")
const [ from, to ] = process.argv.slice(2).map((url) => new LockManager(url, { prefix }))
const marks = [], reservations = []

for (const name of JOBS) {
    const at = await from.lastPeriod(name)
    if (await to.lastPeriod(name) > inWholeSeconds(at))
        throw new Error(`"${prefix}${name}" ran later in the next store: give the URL used so far first`)
    if (at === null)
        throw new Error(`"${prefix}${name}" has no mark: check PREFIX and the first URL, or leave out a job that has never run`)
    marks.push({ name, at })
}

for (const name of RESERVATIONS) {
    const original = await from.reservation(name), existing = await to.reservation(name)
    if (original === null)
        continue
    if (existing !== null && existing.owner !== original.owner)
        throw new Error(`"${prefix}${name}" has another owner in the next store: end one of the two with ipc-mutex release --reservation`)
    // Two URLs can lead to one record, as those of PostgreSQL's two setups do.
    if (existing?.token !== original.token)
        reservations.push({ name, original, existing })
}

for (const { name, at } of marks) {
    // An empty run marks the period, and lowers no mark.
    const { ran, reason } = await to.once(name, { at: inWholeSeconds(at) }, () => {})
    if (reason === "running")
        throw new Error(`a process holds "${prefix}${name}" in the next store: stop it`)
    console.log(`${ran ? "copied" : "already there:"} the mark of ${prefix}${name}, ${at.toISOString()}`)
}

for (const { name, original, existing } of reservations) {
    if (existing === null || existing.expires < original.expires)
        await to.reserve(name, timeLeft(original), { owner: original.owner, timeout: 20_000 })
    // Otherwise a second run, or the way back, would revive a reservation that its owner has released since.
    await original.release()
    console.log(`moved the reservation of ${prefix}${name}`)
}

// The next store's tokens may be smaller. Unlike 0, a current token still keeps late writers out after a second run.
await to.withLock("ledger", { timeout: 20_000 }, ({ token }) => setFence(token))

await Promise.all([ from.shutdown(), to.shutdown(), database.quit() ])
console.log(`done; marks: ${marks.length}, moved reservations: ${reservations.length}`)
