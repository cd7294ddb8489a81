// Both releases in one process, in either order of loading. With one protocol number they share an addon.
// Otherwise the second copy warns, and refuses local locks.
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { test } from "node:test"
import { startChild } from "../support/children.mjs"
import { RELEASES } from "./releases.mjs"

const protocolOf = (main) => /^Protocol (\d+)/.exec(readFileSync(join(main, "../__test__/package/protocol.txt"), "utf8"))[1]
const sharesAddon = protocolOf(RELEASES.earlier) === protocolOf(RELEASES.current)

const ORDERS = [ [ "earlier", "current" ], [ "current", "earlier" ] ]
const TWO_VERSIONS = "IPC_MUTEX_TWO_VERSIONS"
const warnings = sharesAddon ? [] : [ TWO_VERSIONS ]
const EXCLUDED = { whileHeld: [ false, false ], afterClose: false, warnings }
const REFUSED = { refused: "ERR_SERVER", warnings }
const JOBS = { periods: [ null, 1000, 2000 ], errors: [ "failed" ], isFreeInTerm: false, warnings }

const filesOf = (order) => order.map((release) => RELEASES[release])

async function run (t, program, args, env) {
    const child = await startChild(t, new URL(`copies/${program}.mjs`, import.meta.url), args, { env })
    return (await child.message("report")).report
}

/** A server may cause warnings of its own. */
async function runOnServer (t, program, url, order) {
    const report = await run(t, program, [ url, ...filesOf(order) ])
    return { ...report, warnings: report.warnings.filter((code) => code === TWO_VERSIONS) }
}

/** Declares the tests that need no server. */
export function testLocalCopies () {
    for (const order of ORDERS) {
        const title = (what) => `${what}: the ${order[0]} release first`
        for (const model of [ "spm", "mpm" ])
            test(title(`${model}: a second copy ${sharesAddon ? "excludes the first" : "refuses and warns"}`), async (t) =>
                assert.deepEqual(await run(t, "locks", [ `${model}:job`, ...filesOf(order) ]), sharesAddon ? EXCLUDED : REFUSED))

        for (const place of sharesAddon ? [ "spm:", "mpm:", "test server" ] : [])
            test(title(`lastPeriod() and lead() with retry on ${place}`), async (t) =>
                assert.deepEqual(await run(t, "jobs", [ place, ...filesOf(order) ]), JOBS))

        test(title(sharesAddon ? "both copies use the test servers of both" : "the test server of a second copy refuses"), async (t) =>
            assert.deepEqual(await run(t, "testing-server", filesOf(order)), sharesAddon ? { rounds: 4, warnings } : REFUSED))

        for (const [ way, env ] of [ [ "a shared table", {} ], [ "messages", { IPC_MUTEX_SHARED_TABLE: "off" } ] ]) {
            const cluster = (t, ...orders) => run(t, "cluster", orders.map((each) => JSON.stringify(filesOf(each))), env)

            test(title(`a cluster with ${way} and both copies in each process`), async (t) => {
                const states = sharesAddon ? Array(4).fill("open") : [ "open", "ERR_SERVER", "open", "ERR_SERVER" ]
                assert.deepEqual(await cluster(t, order, [ ...order ].reverse()),
                    { states, whileHeld: Array(sharesAddon ? 12 : 2).fill(false), warnings, workerWarnings: warnings })
            })

            test(`a cluster with ${way}: the ${order[0]} release as primary excludes the other as worker`, async (t) =>
                assert.deepEqual(await cluster(t, [ order[0] ], [ order[1] ]),
                    { states: [ "open", "open" ], whileHeld: [ false, false ], warnings: [], workerWarnings: [] }))
        }
    }
}

/**
 * Runs the subtests of one store.
 * @param {() => string} url gives a new lock
 * @param {string} place the URL of a manager
 */
export async function testCopiesOn (t, store, url, place) {
    for (const order of ORDERS) {
        await t.test(`two copies in one process exclude each other: the ${order[0]} release first`, async (t) =>
            assert.deepEqual(await runOnServer(t, "locks", url(), order), EXCLUDED))
        await t.test(`lastPeriod() and lead() with retry work beside the earlier copy: the ${order[0]} release first`, async (t) =>
            assert.deepEqual(await runOnServer(t, "jobs", place, order), JOBS))
        if (store === "redis")
            await t.test(`two copies in one process use the express lane: the ${order[0]} release first`, async (t) =>
                assert.deepEqual(await runOnServer(t, "lane", url(), order), { addons: sharesAddon ? 1 : 2, whileHeld: [ false, false ], warnings }))
    }
}
