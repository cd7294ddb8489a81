// A busy process of roll.mjs, which works until SIGTERM. Arguments: the release's entry point, a URL, the manager's options as JSON, and a folder.
import { appendFileSync, readFileSync, writeFileSync } from "node:fs"
import { createRequire } from "node:module"
import { join } from "node:path"
import { setImmediate as yieldToOthers } from "node:timers/promises"
import { History } from "../support/history.mjs"

const [ main, url, options, folder ] = process.argv.slice(2), { LockManager } = createRequire(import.meta.url)(main)
const locks = new LockManager(url, JSON.parse(options)), history = new History({ file: join(folder, `history-${process.pid}`) })
const CALLS = [ { names: [ "a" ] }, { names: [ "b" ] }, { names: [ "a" ], shared: true }, { names: [ "b", "a" ] } ]
const balanceOf = (name) => Number(readFileSync(join(folder, name), "utf8"))
let isStopping = false, deposits = 0, calls = 0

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

async function work (_, number) {
    for (let round = number; !isStopping; round++) {
        const call = CALLS[round % CALLS.length], balance = await visit(`${process.pid}/${number}`, call)
        if (call.shared) {
            const day = Math.floor(balance / 20)
            await locks.once("report", { at: new Date(Date.UTC(2000, 0, day)) }, () => appendFileSync(join(folder, "reports"), `${day}\n`))
        }
        if (++calls === 40)
            process.send("busy")
    }
}

process.once("SIGTERM", () => isStopping = true)
await Promise.all(Array.from({ length: 4 }, work))
await locks.shutdown()
process.send({ name: "done", deposits }, () => process.disconnect())
