// Restores a recording of record.mjs on a new server. This tree must make the same of it as the release that stored it.
import assert from "node:assert/strict"
import { existsSync, readFileSync, readdirSync } from "node:fs"
import { test } from "node:test"
import Mutex from "../../../index.mjs"
import { STORES, startStore } from "./stores.mjs"
import { LEASE, survey } from "./subjects.mjs"

/** Leaves out the properties that a restore cannot keep, and sorts the holders, whose order has no meaning. */
function comparable (seen, omitted) {
    return JSON.parse(JSON.stringify(seen, (key, value) => {
        if (key === "held")
            return [ ...value ].sort((a, b) => a.pid - b.pid || a.weight - b.weight)
        return omitted.includes(key) ? undefined : value
    }))
}

/** Declares a test for each recording of these stores. */
export function testRecordings (...names) {
    for (const name of names) {
        const fileOf = (version) => new URL(`${version}/${name}.json`, import.meta.url)
        const versions = readdirSync(new URL(".", import.meta.url)).filter((version) => existsSync(fileOf(version)))
        assert.notDeepEqual(versions, [], `${name} has no recording`)
        for (const version of versions)
            test(`${name}: what ${version} stored counts, and query() describes its holders and waiters`, async (t) => {
                const { stored, seen } = JSON.parse(readFileSync(fileOf(version), "utf8")), { restore, refusedNames, notRestored = [] } = STORES[name]
                const server = await startStore(t, name)
                await restore(server, stored, t)
                const refused = await refusedNames?.(server, Object.keys({ ...seen.locks, ...seen.jobs })) ?? []
                const features = { hasReservations: "reservations" in seen, hasRuns: "runs" in seen, hasPlans: "plans" in seen, hasStatus: "statuses" in seen }
                const later = { hasFirstRuns: "firstRun" in seen, hasCarts: "cart" in seen, hasInterrupts: "interrupt" in seen }
                const surveyed = await survey(Mutex, server.url("", LEASE), { ...features, ...later }, refused)
                assert.deepEqual(comparable(surveyed, notRestored), comparable(seen, [ ...notRestored, ...refused ]))
            })
    }
}
