// The order in which the answers to request() are passed on, with an addon that answers when the test says so.
import { test } from "node:test"
import assert from "node:assert/strict"
import { createHook } from "node:async_hooks"
import { scripted, turn } from "./scripted.mjs"
import { manager, rejection, watch } from "../support/manager/world.mjs"

/** Makes a request for each letter. @returns {string[]} what becomes of them */
function request (locks, names, options = {}, seen = []) {
    for (const name of names)
        locks.request(name, options, (lock) => {
            seen.push(lock === null ? `${name} taken` : name)
            return new Promise(() => {})
        }).catch((error) => seen.push(`${name} ${error.cause?.code ?? error.name}`))
    return seen
}

test("answers that come in order cost no question", async (t) => {
    const { locks, addon } = await scripted(t)
    const seen = request(locks, "abc")
    await addon.grant("a", "b", "c")
    assert.deepEqual([ seen, addon.overtaken ], [ [ "a", "b", "c" ], [] ])
})

test("grants and refusals wait for earlier answers, and each overtaken request is asked for once", async (t) => {
    const { locks, addon } = await scripted(t)
    const seen = request(locks, "abcde", { ifAvailable: true })
    await addon.busy("c")
    await addon.grant("d", "b")
    assert.deepEqual([ seen, addon.overtaken.sort() ], [ [], [ "a", "b" ] ])
    await addon.answered("b")
    await addon.grant("a")
    assert.deepEqual(seen, [ "a", "b", "c taken", "d" ])
})

test("a request that has to wait holds up nobody, and its grant does not wait for later requests", async (t) => {
    const { locks, addon } = await scripted(t)
    const seen = request(locks, "abc")
    await addon.grant("b")
    await addon.answered("a")
    await addon.grant("a")
    assert.deepEqual(seen, [ "b", "a" ])
})

test("a request for a lock that the manager holds goes behind those of its own step, and no further", async (t) => {
    const { locks, addon } = await scripted(t)
    const [ held ] = await Promise.all([ locks.lock("a"), addon.grant("a") ])
    const seen = request(locks, "ab")
    held.release()
    await turn()
    request(locks, "c")
    await addon.grant("a", "b")
    assert.deepEqual(seen, [ "b", "a" ])
})

test("a request with a signal is never held back: in a backlog, each would be aborted meanwhile", async (t) => {
    const { locks, addon } = await scripted(t)
    request(locks, "a")
    const seen = request(locks, "b", { signal: new AbortController().signal })
    await addon.grant("b")
    assert.deepEqual(seen, [ "b" ])
})

test("requests made before the manager was open stay ahead of later ones", async (t) => {
    const seen = []
    const { locks, addon } = await scripted(t, (early) => request(early, "ab", {}, seen))
    request(locks, "c", {}, seen)
    await addon.grant("c", "b", "a")
    assert.deepEqual(seen, [ "a", "b", "c" ])
})

test("a grant that is lost while it is held back starts no callback", async (t) => {
    const { locks, addon } = await scripted(t)
    const seen = request(locks, "abc")
    await addon.grant("b", "c")
    await addon.lose("b")
    await addon.grant("a")
    assert.deepEqual(seen, [ "b ERR_LOCK_LOST", "a", "c" ])
})

test("a request that has failed leaves the sequence", async (t) => {
    const { locks, addon } = await scripted(t)
    request(locks, "a")
    const seen = request(locks, "b")
    await addon.fail("a", "ERR_AUTH")
    await addon.grant("b")
    assert.deepEqual(seen, [ "b" ])
})

test("close() grants nothing that was held back", async (t) => {
    const { locks, addon } = await scripted(t)
    const seen = request(locks, "ab")
    locks.on("acquire", () => seen.push("acquire"))
    await addon.grant("b")
    await locks.close()
    assert.deepEqual(seen, [ "a ERR_CLOSED", "b ERR_CLOSED" ])
})

test("lock() neither waits for other names nor holds them up", async (t) => {
    const { locks, addon } = await scripted(t)
    const first = locks.lock("a")
    const seen = request(locks, "b")
    const last = locks.lock("c").then(() => seen.push("c"))
    await addon.grant("c", "b")
    assert.deepEqual(seen, [ "c", "b" ])
    await Promise.all([ first, last, addon.grant("a") ])
})

test("an answer that is held back is passed on when the request before it fails", async (t) => {
    const { locks, addon } = await scripted(t)
    const seen = request(locks, "ab")
    await addon.grant("b")
    await addon.fail("a", "ERR_AUTH")
    await addon.answered("a")
    assert.deepEqual(seen, [ "a MutexError", "b" ])
})

for (const options of [ { ifAvailable: true }, { steal: true }, { mode: "shared" } ])
    test(`a request with ${JSON.stringify(options)} keeps its place although its manager holds the lock`, async (t) => {
        const { locks, addon } = await scripted(t)
        await Promise.all([ locks.lock("a", { shared: true }), addon.grant("a") ])
        const seen = request(locks, "b", {}, request(locks, "a", options))
        await addon.grant("b")
        await (options.ifAvailable ? addon.busy("a") : addon.grant("a"))
        assert.deepEqual(seen, [ options.ifAvailable ? "a taken" : "a", "b" ])
    })

test("the requests of one manager do not wait for those of another", async (t) => {
    const { locks, addon } = await scripted(t)
    const other = manager(t, { url: () => "rpm+redis://other/" })
    await other.open()
    request(other, "a")
    const seen = request(locks, "b")
    await addon.grant("b")
    assert.deepEqual(seen, [ "b" ])
})

test("a grant that was held back keeps its token, and starts no callback if its lease has ended unheard", async (t) => {
    const { locks, addon } = await scripted(t)
    const tokens = []
    request(locks, "a")
    watch(locks.request("b", ({ token }) => tokens.push(token)))
    const late = rejection(locks.request("c d", assert.fail))
    await addon.grant("b", "c%20d")
    addon.expired.add("c%20d")
    await addon.grant("a")
    assert.deepEqual(tokens, [ 1n ])
    assert.match((await late).message, /^lock "c d" was lost/)
})

test("an async hook may close the manager at any promise that request() makes", async (t) => {
    for (let at = 1; at <= 12; at++) {
        const { locks, addon } = await scripted(t)
        await Promise.all([ locks.lock("a"), addon.grant("a") ])
        let count = 0
        const hook = createHook({ init: () => void (++count === at && locks.close()) }).enable()
        const seen = request(locks, "a")
        hook.disable()
        await locks.close()
        await turn()
        assert.deepEqual(seen, [ "a ERR_CLOSED" ])
    }
})
