// Records what a built release stores, and what that release then makes of it, in <version>/<store>.json, which must not exist:
//   node __test__/upgrade/recordings/record.mjs <absolute path of the release> [<store>...]
import { execFileSync } from "node:child_process"
import { mkdirSync, writeFileSync } from "node:fs"
import { createRequire } from "node:module"
import os from "node:os"
import { join } from "node:path"
import { test } from "node:test"
import { waiting } from "../../support/world.mjs"
import { waitFor } from "../../support/waiting.mjs"
import { RELEASES, startFleet } from "../releases.mjs"
import { STORES, startStore } from "./stores.mjs"
import { CART, INTERRUPTED, LEASE, LONG, PERMITS, PLANS, RESERVATIONS, RUNS, STEERED, day, survey } from "./subjects.mjs"

os.hostname = () => "web-1"
const require = createRequire(import.meta.url)
const [ , , release, ...only ] = process.argv
const Mutex = require(RELEASES.earlier), { version, bin } = require(join(release, "package.json"))
const [ hasReservations, hasRuns, hasPlans, hasStatus ] = [ "tryReserve", "lastRun", "nextRun", "jobStatus" ]
    .map((method) => method in Mutex.LockManager.prototype)
const [ hasFirstRuns, hasCarts, hasInterrupts ] = [ "2.7", "4", "4" ].map((first) => version.localeCompare(first, "en", { numeric: true }) > 0)
const features = { hasReservations, hasRuns, hasPlans, hasStatus, hasFirstRuns, hasCarts, hasInterrupts }

async function untilAwaited (url, name) {
    const observer = new Mutex(url, { name })
    await observer.open()
    await waiting(observer, 1).finally(() => observer.close())
}

async function populate (t, url) {
    const calls = [ "ask", "granted", "lock", "release", "once", "reserve", "run", "plan", "steer", "failFirstRun", "interrupt" ]
    const user = async (label) => (await startFleet(t, "recordings/user.mjs", calls, url, [ "earlier" ], label))[0]
    const [ first, second, victim ] = await Promise.all([ "café #1", "nightly job", "victim" ].map(user))
    for (const name of [ "job/é", `job ${LONG}`, "reset" ])
        await first.once({ name, ...day(1) })
    execFileSync(process.execPath, [ join(release, bin["ipc-mutex"]), "reset", "--name", "reset", url ])
    for (const reservation of hasReservations ? RESERVATIONS : [])
        await first.reserve(reservation)
    if (hasCarts)
        await first.reserve(CART)
    if (hasInterrupts)
        await first.interrupt(INTERRUPTED)
    for (const [ name, ends ] of hasRuns ? Object.entries(RUNS) : [])
        for (const [ index, end ] of ends.entries())
            await (end === "hangs" ? victim : first).run({ name, end, ...day(index + 1) })
    for (const { isMarked, ...plan } of hasPlans ? PLANS : []) {
        if (isMarked)
            await first.once({ name: plan.name, ...day(1) })
        await first.plan(plan)
    }
    for (const [ name, steps ] of hasStatus ? Object.entries(STEERED) : [])
        await first.steer({ name, steps })
    if (hasFirstRuns)
        await first.failFirstRun({ name: "first-run" })

    await victim.lock([ { name: "stolen" } ])
    await victim.kill()
    await second.lock([ { name: "stolen", steal: true } ])
    if (hasRuns)
        await second.lock([ { name: "run-killed", steal: true } ]).then(() => second.release("run-killed"))

    await first.lock([ { name: "a/é" }, { name: LONG }, { name: "readers", shared: true }, { name: "handed over" }, { name: "released" } ])
    await first.release("released")
    await second.lock([ { name: "readers", shared: true } ])
    await second.ask({ name: "handed over" })
    await untilAwaited(url, "handed over")
    await first.release("handed over")
    await second.granted("handed over")
    await second.ask({ name: "a/é", shared: true })
    await untilAwaited(url, "a/é")

    await first.lock([ { name: "partly taken", weight: 2 }, { name: "partly taken", weight: 1 }, { name: "awaited", weight: 3 } ])
    await second.ask({ name: "awaited", weight: 4 })
    const observer = new Mutex.LockManager(url)
    await waiting(observer.semaphore("awaited", { permits: PERMITS }), 1).finally(() => observer.close())
}

for (const name of only.length > 0 ? only : Object.keys(STORES))
    test(name, async (t) => {
        const { dump, heartbeats } = STORES[name], server = await startStore(t, name), url = server.url("", LEASE)
        await populate(t, url)
        if (heartbeats)
            await waitFor(async () => heartbeats(await dump(server)).length >= 2, { timeout: 300_000, every: 500, what: "the heartbeats of both users" })
        const recording = { stored: await dump(server), seen: await survey(Mutex, url, features) }
        mkdirSync(new URL(version, import.meta.url), { recursive: true })
        writeFileSync(new URL(`${version}/${name}.json`, import.meta.url), `${JSON.stringify(recording, null, 2)}\n`, { flag: "wx" })
    })
