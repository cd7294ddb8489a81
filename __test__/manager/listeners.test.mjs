// Listeners of lock.signal that come back to the package, when thousands of holds end together.
import assert from "node:assert/strict"
import { test } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { fresh, manager } from "./world.mjs"

watchLeaks()

const MANY = 2000
const spm = { url: () => "spm:" }

test("listeners that each read the signals of the others are all called, and find them aborted", async (t) => {
    const locks = manager(t, spm)
    const held = await Promise.all(Array.from({ length: MANY }, () => locks.lock(fresh())))
    const seen = []
    held.forEach((lock, at) => lock.signal.addEventListener("abort", () => seen.push(held[(at + 1) % MANY].signal.aborted)))
    await locks.close()
    assert.deepEqual(seen, held.map(() => true))
})

test("listeners that each close something are all called", async (t) => {
    const locks = manager(t, spm)
    const closing = []
    for (let count = 0; count < MANY; count++) {
        const [ { signal }, other ] = [ await locks.lock(fresh()), manager({ after () {} }, spm) ]
        await other.lock(fresh())
        signal.addEventListener("abort", () => closing.push(other.close()))
    }
    await locks.close()
    await Promise.all(closing)
    assert.equal(closing.length, MANY)
})
