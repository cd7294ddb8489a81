// The two ways to upgrade a fleet whose plain postgres:// URL means advisory locks in 2.12.0, and the refusal of an upgrade by neither.
import assert from "node:assert/strict"
import { createRequire } from "node:module"
import { startChild } from "../support/children.mjs"
import { postgres } from "../support/servers.mjs"
import { RELEASES } from "./releases.mjs"

const skip = !createRequire(RELEASES.earlier)("./package.json").version.startsWith("2.12.") && "the way from 2.12.0"

/** A process of `release` tries one lock in each of the `kinds`, which are values of the option `table`, and keeps what it gets. */
async function tryLock (t, url, release, kinds) {
    const child = await startChild(t, new URL("kinds-member.mjs", import.meta.url), [ RELEASES[release], url, JSON.stringify(kinds) ])
    return { outcome: (await child.message("tried")).outcome, end: () => child.send("end").then(() => child.exit()) }
}

const PLAIN = [ "earlier", [ null ] ], BOTH = [ true, false ]
/** Processes of neighbouring steps must exclude each other. */
const WAYS = {
    "stays with advisory locks": [ PLAIN, [ "earlier", [ false ] ], [ "current", [ false ] ] ],
    "follows examples/switch": [ PLAIN, [ "current", BOTH ], [ "current", [ true ] ], [ "current", [ null ] ], [ "earlier", [ true ] ] ]
}

export async function testKinds (t) {
    async function start (t) {
        const { user, host, port } = await postgres(t, { database: "postgres", mayCreate: true })
        return `postgres://${user}@${host}:${port}/postgres?ttl=120&connect_timeout=60`
    }
    for (const [ title, steps ] of Object.entries(WAYS))
        await t.test(`a fleet with a plain URL ${title}`, { skip }, async (t) => {
            const url = await start(t)
            for (const pair of steps.slice(1).flatMap((step, at) => [ [ steps[at], step ], [ step, steps[at] ] ])) {
                const holder = await tryLock(t, url, ...pair[0]), rival = await tryLock(t, url, ...pair[1])
                assert.deepEqual([ holder.outcome, rival.outcome ], [ "granted", "busy" ], JSON.stringify(pair))
                await Promise.all([ holder.end(), rival.end() ])
            }
        })
    await t.test("beside a holder of the earlier release, a plain URL is refused", { skip }, async (t) => {
        const url = await start(t)
        assert.equal((await tryLock(t, url, ...PLAIN)).outcome, "granted")
        assert.match((await tryLock(t, url, "current", [ null ])).outcome, /used for advisory locks/)
    })
}
