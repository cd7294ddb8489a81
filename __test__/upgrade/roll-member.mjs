// A busy process of roll.mjs, which works until SIGTERM.
// Arguments: the release's entry point and its name, a URL, the options as JSON, a folder.
import assert from "node:assert/strict"
import { appendFileSync, readFileSync, readdirSync, renameSync, writeFileSync } from "node:fs"
import { createRequire } from "node:module"
import { join } from "node:path"
import { setImmediate as yieldToOthers } from "node:timers/promises"
import { History } from "../support/history.mjs"

const [ main, release, url, options, folder ] = process.argv.slice(2), { LockManager } = createRequire(import.meta.url)(main)
const locks = new LockManager(url, JSON.parse(options)), history = new History({ file: join(folder, `history-${process.pid}`) })
const CALLS = [ { names: [ "a" ] }, { names: [ "b" ] }, { names: [ "a" ], shared: true }, { names: [ "b", "a" ] } ]
const balanceOf = (name) => Number(readFileSync(join(folder, name), "utf8"))
let isStopping = false, deposits = 0, calls = 0, losses = 0

/** Resolves to the first account's balance. Without the lock, a deposit would be lost. */
function visit (owner, { names, shared = false }) {
    names.forEach((name) => history.ask(name, owner, { mode: shared ? "shared" : "exclusive" }))
    return locks.withLock(names.length > 1 ? names : names[0], { shared }, async (lock) => {
        names.forEach((name) => history.grant(name, owner, { token: lock.token ?? lock.tokens.get(name) }))
        const balances = names.map(balanceOf)
        await yieldToOthers()
        for (const [ index, name ] of shared ? [] : names.entries()) {
            writeFileSync(join(folder, name), String(balances[index] + 1))
            deposits++
        }
        names.forEach((name) => history.release(name, owner))
        return balances[0]
    })
}

/** Tries to reserve the seat, and leaves the owner in its folder for another process. */
async function book (seat, owner) {
    history.ask(seat, owner, { attempt: "try" })
    const reservation = await locks.tryReserve(seat, 3_600_000, { owner })
    if (reservation === null)
        return history.cancel(seat, owner)
    history.grant(seat, owner, { token: reservation.token })
    writeFileSync(join(folder, seat, owner), "")
}

/** Releases the seat if another process has booked it. The rename lets only one caller do so. */
async function cancel (seat) {
    const [ owner ] = readdirSync(join(folder, seat)), [ maker, pid ] = owner?.split("-") ?? []
    if (owner === undefined || Number(pid) === process.pid)
        return
    try {
        renameSync(join(folder, seat, owner), join(folder, "cancelled"))
    }
    catch (error) {
        return assert.equal(error.code, "ENOENT")
    }
    const reservation = await locks.reservation(seat, { owner })
    history.release(seat, owner)
    assert.equal(await reservation?.release(), true, `${owner} has lost ${seat}`)
    appendFileSync(join(folder, "cancellations"), `${seat} ${maker} ${release}\n`)
}

async function transact (owner, call) {
    const balance = await visit(owner, call), day = Math.floor(balance / 20)
    if (call.shared)
        await locks.once("report", { at: new Date(Date.UTC(2000, 0, day)) }, () => appendFileSync(join(folder, "reports"), `${day}\n`))
}

function countLoss (error) {
    if (error.code !== "ERR_LOCK_LOST")
        throw error
    losses++
}

async function work (_, number) {
    for (let round = number; !isStopping; round++) {
        const seat = `seat${round % 3}`
        await transact(`${process.pid}/${number}`, CALLS[round % CALLS.length]).catch(countLoss)
        await cancel(seat)
        await book(seat, [ release, process.pid, number, round ].join("-"))
        if (++calls === 40)
            process.send("busy")
    }
}

process.once("SIGTERM", () => isStopping = true)
await Promise.all(Array.from({ length: 4 }, work))
await locks.shutdown()
process.send({ name: "done", deposits, losses }, () => process.disconnect())
