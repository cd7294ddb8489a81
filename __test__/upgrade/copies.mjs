// One process with two releases: node copies.mjs <url> <index.js to load first> <index.js to load second>
// Each holds the lock in turn, while the other tries it and then waits for it. The holder's lock must outlast the other's close().
import { createRequire } from "node:module"
import { setImmediate as nextTurn } from "node:timers/promises"

const [ , , url, ...files ] = process.argv, warnings = []
process.on("warning", ({ code }) => warnings.push(code))
const [ first, second ] = files.map((file) => new (createRequire(import.meta.url)(file))(url))

/** Resolves to whether `waiter` got the lock while `holder` had it. */
async function handOver (holder, waiter) {
    const whileHeld = await waiter.tryAcquire(), granted = waiter.acquire()
    while (!whileHeld && (await holder.query()).pending.length === 0)
        await nextTurn()
    await holder.release()
    await granted
    return whileHeld
}

async function compete () {
    await first.open()
    await first.acquire()
    const refused = await second.open().catch(({ code }) => code)
    if (refused !== undefined) {
        await nextTurn()
        return { refused, warnings }
    }
    const whileHeld = [ await handOver(first, second), await handOver(second, first) ]
    await second.close()
    await second.open()
    return { whileHeld, afterClose: await second.tryAcquire() }
}

process.send({ name: "report", report: await compete() })
