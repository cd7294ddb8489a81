// Runs the example in argv[2] unchanged. The test times each piece of its work, and makes its steps fail; see worker-fleet.mjs.
import { LockManager } from "ipc-mutex"
import { syncBuiltinESMExports } from "node:module"
import timers from "node:timers/promises"
import pg from "pg"

const faults = JSON.parse(process.env.FAULTS), answers = new Map(), { setTimeout: sleep } = timers

function failOnce (step) {
    const index = faults.findIndex((fault) => step.startsWith(fault))
    if (index >= 0)
        throw new Error(`injected: ${faults.splice(index, 1)}`)
}

function makeFallible (prototype, method, stepOf = () => method) {
    const original = prototype[method]
    prototype[method] = async function (...args) {
        failOnce(`before ${stepOf(...args)}`)
        const result = await original.apply(this, args)
        failOnce(`after ${stepOf(...args)}`)
        return result
    }
}

makeFallible(pg.Pool.prototype, "query", (sql) => sql)
for (const method of [ "withLock", "tryLock", "interrupt" ])
    makeFallible(LockManager.prototype, method)

const { semaphore } = LockManager.prototype
LockManager.prototype.semaphore = function (...args) {
    const made = semaphore.apply(this, args)
    for (const method of [ "lock", "query" ])
        makeFallible(made, method, () => `semaphore.${method}`)
    return made
}

/** Lasts until the test answers or `signal` aborts. All processes of a machine share the clock of `hrtime`. */
async function work (piece, signal) {
    signal?.throwIfAborted()
    failOnce("before work")
    const { promise, resolve, reject } = Promise.withResolvers(), abort = () => reject(new DOMException("", { name: "AbortError", cause: signal.reason }))
    answers.set(piece, resolve)
    signal?.addEventListener("abort", abort)
    process.send({ name: "work", piece, begin: process.hrtime.bigint() })
    await promise.finally(() => {
        signal?.removeEventListener("abort", abort)
        process.send({ name: "work", piece, end: process.hrtime.bigint() })
    })
    return piece
}

// In these examples, a sleep with a value stands in for a piece of work, and any other is the pause of a loop.
timers.setTimeout = (ms, piece, options) => {
    if (!/examples\/(sync|shards)\//.test(new Error().stack.split("\n")[2]))
        return sleep(ms, piece, options)
    return piece === undefined ? sleep(100, piece, options) : work(piece, options?.signal)
}
syncBuiltinESMExports()

process.on("message", (piece) => answers.get(piece)())
await import(process.argv[2])
process.send("started")
