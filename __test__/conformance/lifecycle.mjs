// When a mutex keeps the process alive, and what a process leaves behind.
import { test } from "node:test"
import assert from "node:assert/strict"
import { startChild, waitFor } from "../support/children.mjs"
import { now } from "../support/runtime.mjs"
import { scaled } from "../support/scale.mjs"
import { retryAfterStall } from "../support/stalls.mjs"
import { ended, freshId, main, opened, waiting } from "../support/world.mjs"

/** A program that opens two mutexes; it says when it begins to end. */
const program = (source) => new URL(`data:text/javascript,${encodeURIComponent(`
    import { createRequire } from "node:module"
    import { writeSync } from "node:fs"
    import { now } from "${new URL("../support/runtime.mjs", import.meta.url)}"
    const [ main, url ] = process.argv.slice(2)
    const Mutex = createRequire(main)(main)
    const mutex = new Mutex(url), other = new Mutex(url)
    const say = () => writeSync(1, now() + " ")
    process.on("exit", say)
    await mutex.open()
    await other.open()
    ${source}
`)}`)

/** Notes how long a program that has just ended took for that, at most. */
function endOf ({ stdout }) {
    ended(Number(now() - BigInt(stdout.split(" ")[0])) / 1e6)
}

const PATIENT = { timeout: 60_000 }
const LEFT_TO_LEASE = "the process left its lock to the lease"

export function lifecycle (world) {
    const started = (t, source) => startChild(t, program(source), [ main, world.url(freshId()) ])
    const success = async (child) => {
        await child.success(PATIENT)
        endOf(child)
    }

    test("an idle open mutex, held or not, does not keep the process alive", async (t) => {
        for (const source of [ "", "await mutex.acquire()", "await mutex.lock(); await other.query()" ])
            await success(await started(t, source))
    })

    test("a pending acquire keeps the process alive", async (t) => {
        const child = await started(t, `
            await mutex.acquire()
            setTimeout(() => mutex.release(), 300).unref()
            await other.acquire()
            process.send("granted")
        `)
        await child.message("granted", PATIENT)
        await success(child)
    })

    test("a pending withLock keeps the process alive, whatever its function waits for", async (t) => {
        const child = await started(t, `
            setTimeout(() => process.send("over"), 300).unref()
            await mutex.withLock(() => new Promise((resolve) => setTimeout(resolve, 400).unref()))
        `)
        await child.message("over", PATIENT)
        await success(child)
    })

    test("process.exit in the middle of everything ends the process with its own code", async (t) => {
        const child = await started(t, `
            await mutex.acquire()
            other.acquire()
            mutex.lock({ shared: true })
            setTimeout(() => process.exit(7), 20)
        `)
        assert.deepEqual(await child.exit(PATIENT), { code: 7, signal: null })
        endOf(child)
    })

    test("process.exit while close() is under way leaves nothing behind", async (t) => {
        for (let round = 0; round < 6; round += scaled(2, 1)) {
            const child = await started(t, `
                const lock = await mutex.lock({ shared: true })
                lock.release().catch(() => {})
                for (const each of [ mutex, other ])
                    each.close().catch(() => {})
                setTimeout(() => process.exit(7), ${round * 2})
            `)
            assert.deepEqual(await child.exit(PATIENT), { code: 7, signal: null })
            endOf(child)
        }
    })

    if (world.processes) {
        for (const end of [ "process.exit(0)", "process.exitCode = 0", "process.on('uncaughtException', () => process.exit(0)); throw new Error('x')" ])
            test(`a process that ends while holding frees its lock at once, behind its last listener: ${end}`, async (t) => {
                const url = world.url(freshId())
                const mutex = await opened(t, url)
                // A process that stands still during its end leaves the lock to its lease. Such a round is repeated.
                await retryAfterStall(t, async () => {
                    const child = await startChild(t, program(`
                        await mutex.acquire()
                        process.send("held")
                        process.on("exit", () => {
                            for (const until = performance.now() + 30; performance.now() < until;);
                            say()
                        })
                        process.once("message", () => { process.disconnect(); ${end} })
                    `), [ main, url ])
                    await child.message("held", PATIENT)
                    let at
                    const granted = mutex.acquire().then(() => { at = now() })
                    await waiting(mutex, 1)
                    await child.send("go")
                    await child.exit(PATIENT)
                    // less than the rest of any lease
                    const isFreed = await waitFor(() => at, { timeout: 14_000 }).then(() => true, () => false)
                    await granted
                    const [ , last ] = child.stdout.split(" ")
                    assert.ok(at > BigInt(last), `another had the lock ${Number(BigInt(last) - at) / 1e6} ms before the last listener of "exit" returned`)
                    endOf(child)
                    await mutex.release()
                    assert.ok(isFreed, LEFT_TO_LEASE)
                }, { explains: ({ message }) => message === LEFT_TO_LEASE })
            })
    }
}
