// Watches the runs of other processes, or on spm: of other threads: node run-states.mjs <url> <url with a short ttl> <name>
import assert from "node:assert/strict"
import cluster from "node:cluster"
import { once } from "node:events"
import { hostname } from "node:os"
import { Worker, isMainThread, parentPort } from "node:worker_threads"
import { LockManager } from "../../index.mjs"
import { standStill, waitFor } from "../support/waiting.mjs"
import { holdWaits } from "./patience.mjs"

const argv = process.argv.slice(2), [ url, briefUrl, name ] = argv

const JOBS = {
    returns () {},
    throws () {
        throw new Error("failed")
    },
    blocks () {
        if (isMainThread)
            process.send("blocks")
        else
            parentPort.postMessage("blocks")
        standStill(600_000)
    },
    dies: () => isMainThread ? process.kill(process.pid, "SIGKILL") : process.exit()
}

async function work ({ JOB, AT }) {
    holdWaits()
    const locks = new LockManager(JOB === "dies" ? briefUrl : url, { label: JOB })
    // With `retry`, a short lease that ends before the function starts does not use up the period.
    await locks.once(name, { at: new Date(Number(AT)), record: true, retry: JOB === "dies" }, JOBS[JOB]).catch(console.error)
    process.exit()
}

function start (JOB, AT) {
    const worker = url.startsWith("spm:") ? new Worker(new URL(import.meta.url), { argv, env: { ...process.env, JOB, AT } }) : cluster.fork({ JOB, AT })
    const expected = { period: new Date(AT), host: hostname(), pid: (worker.process ?? process).pid, label: JOB }
    const blocked = new Promise((resolve) => worker.on("message", (message) => message === "blocks" && resolve()))
    return { expected, blocked, ended: once(worker, "exit"), kill: () => worker.process?.kill("SIGKILL") ?? worker.terminate() }
}

async function watch () {
    const locks = new LockManager(url)
    const reaches = (state) => waitFor(async () => (await locks.lastRun(name)).state === state, { timeout: 200_000, every: 100, what: state })
    const shows = async ({ expected }, state, lastSuccess) => {
        const { startedAt, endedAt, ...run } = await locks.lastRun(name)
        assert.deepEqual(run, { ...expected, state, lastSuccess: lastSuccess ?? endedAt })
        assert.deepEqual([ startedAt instanceof Date, endedAt instanceof Date ], [ true, [ "succeeded", "failed" ].includes(state) ])
        return endedAt
    }
    assert.equal(await locks.lastRun(name), null)

    const returning = start("returns", 1000)
    await returning.ended
    const success = await shows(returning, "succeeded")

    const throwing = start("throws", 2000)
    await throwing.ended
    await shows(throwing, "failed", success)

    const blocking = start("blocks", 3000)
    // A call that is robbed before its function starts asks for the lock again, and the kill could leave that request behind.
    await Promise.race([ blocking.blocked, blocking.ended ])
    await shows(blocking, "running", success)
    await locks.withLock(name, { steal: true }, async () => {
        await shows(blocking, "interrupted", success)
        blocking.kill()
        await blocking.ended
    })

    const dying = start("dies", 4000)
    await dying.ended
    await reaches("interrupted")
    await shows(dying, "interrupted", success)
    await locks.close()
}

await (cluster.isPrimary && isMainThread ? watch() : work(process.env))
