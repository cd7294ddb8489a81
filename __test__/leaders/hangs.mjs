// A leader that hangs. hung.test.mjs has the cases that need a clock.
import { test } from "node:test"
import assert from "node:assert/strict"
import { Candidate } from "../../lib/leaders/candidate.js"
import { fresh, manager } from "../support/manager/world.mjs"

export function hangs (world) {
    test("lead: a manager wins a new term beside its function that hangs beyond its limit", async (t) => {
        const locks = manager(t, world), name = fresh(), tokens = [], codes = []
        // The candidate gets a `ttl` of its own. A short lease in the URL could end a healthy term on a slow machine.
        // A label keeps the call off the shortcut of `spm:`, which lead() never takes.
        const lock = () => locks.lock(name, { label: "leader" })
        const election = { name, ttl: 1, terms: new Set(), polled: new WeakSet(), closing: new AbortController().signal, lock }
        const result = await new Candidate(election, { onError: ({ code }) => codes.push(code) }).run(async (term) => {
            if (tokens.push(term.token) > 1)
                return await manager(t, world).tryLock(name)
            await Promise.allSettled([ term.extend(1) ])
            await new Promise(() => {})
        })
        assert.deepEqual([ result, codes, tokens[1] > tokens[0] ], [ null, [ "ERR_LOCK_LOST" ], true ])
    })
}
