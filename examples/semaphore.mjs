// A partner's API allows three calls at a time. A semaphore keeps all instances of this program within that limit together.
//
//     node examples/semaphore.mjs [any URL; the default is lpm:]
import { LockManager } from "ipc-mutex"
import { setTimeout as sleep } from "node:timers/promises"

const locks = new LockManager(process.argv[2] ?? "lpm:")
const partner = locks.semaphore("partner-api", { permits: 3 })

let running = 0

/** Stands in for the partner's API. */
async function fetchPrice (item) {
    if (++running > 3)
        throw new Error("429 Too Many Requests")
    await sleep(20)
    running--
    return item * 100
}

const items = [ 1, 2, 3, 4, 5, 6, 7, 8 ]
const prices = await Promise.all(items.map((item) => partner.withLock(() => fetchPrice(item))))
console.log(prices.join(" "))

// A call that takes all permits runs alone.
await partner.withLock({ weight: 3 }, () => console.log(`changing the API key while ${running} calls run`))
await locks.shutdown()

// Prints:
//   100 200 300 400 500 600 700 800
//   changing the API key while 0 calls run
