// Names that are used once leave nothing behind.
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { watchLeaks } from "../support/leaks.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { startChild } from "../support/children.mjs"
import { redis } from "../support/servers.mjs"

watchLeaks()
/** Bytes that may come and go: pages of the heap, compiled code. 100,000 names that stayed would be more than 50 MB. */
const NOISE = 12_000_000

const USES = {
    names: `locks.withLock("order:" + ++last, () => {})`,
    semaphores: `locks.semaphore("customer:" + ++last, { permits: 5 }).withLock(() => {})`
}

const program = (url, names, kind) => new URL(`data:text/javascript,${encodeURIComponent(`
    import { LockManager } from ${JSON.stringify(new URL("../../index.mjs", import.meta.url).href)}
    const locks = new LockManager(${JSON.stringify(url)})
    let last = 0
    async function use (names) {
        for (let done = 0; done < names; done += 100)
            await Promise.all(Array.from({ length: 100 }, () => ${USES[kind]}))
        for (let times = 0; times < 3; times++) {
            gc()
            await new Promise(setImmediate)
        }
        const { heapUsed, external, rss } = process.memoryUsage()
        return { heap: heapUsed + external, rss }
    }
    const before = await use(${names} / 2)
    const after = await use(${names})
    await locks.close()
    process.send({ name: "used", heap: after.heap - before.heap, rss: after.rss - before.rss })
    process.disconnect()
`)}`)

const server = await redis(after, { params: { ttl: 600, connect_timeout: 120 } })
const lpm = `lpm:?dir=${encodeURIComponent(lockFolder())}`

const runs = [ [ "spm:", 100_000 ], [ "mpm:", 20_000 ], [ lpm, 20_000 ], [ server.url(""), 20_000 ], [ "spm:", 100_000, "semaphores" ] ]
for (const [ url, names, kind = "names" ] of runs)
    test(`${url.split(":")[0]}: ${names} ${kind} that are used once leave memory flat`, async (t) => {
        // On Node.js 26, the young generation would reach its full size only after the warm-up.
        const execArgv = [ "--expose-gc", "--min-semi-space-size=2", "--max-semi-space-size=2" ]
        const child = await startChild(t, program(url, names, kind), [], { execArgv })
        const { heap, rss } = await child.message("used", { timeout: 300_000 })
        assert.ok(heap < NOISE, `the heap has grown by ${heap} bytes`)
        assert.ok(rss < 4 * NOISE, `the process has grown by ${rss} bytes`)
        t.diagnostic(`heap ${heap}, process ${rss}`)
    })

test("with detectDeadlocks, callbacks that each ask for their name anew leave memory flat", async (t) => {
    const chain = new URL(`data:text/javascript,${encodeURIComponent(`
        import { LockManager } from ${JSON.stringify(new URL("../../index.mjs", import.meta.url).href)}
        const locks = new LockManager("spm:", { detectDeadlocks: true })
        const heaps = []
        await new Promise((resolve) => {
            const go = (round) => void locks.withLock("a", async () => {
                if (round % 10_000 === 0) {
                    await new Promise(setImmediate)
                    gc()
                    heaps.push(process.memoryUsage().heapUsed)
                }
                round < 30_000 ? go(round + 1) : resolve()
            })
            go(1)
        })
        await locks.close()
        process.send({ name: "used", heap: heaps[2] - heaps[0] })
        process.disconnect()
    `)}`)
    const child = await startChild(t, chain, [], { execArgv: [ "--expose-gc" ] })
    const { heap } = await child.message("used", { timeout: 300_000 })
    assert.ok(heap < NOISE, `the heap has grown by ${heap} bytes`)
    t.diagnostic(`heap ${heap}`)
})
