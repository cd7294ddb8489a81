// The order in which the answers to request() are passed on, with an addon that answers when the test says so.
import { test } from "node:test"
import assert from "node:assert/strict"
import { scripted, turn } from "./scripted.mjs"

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

test("a request that has to wait holds up nobody, and its grant comes behind those under way", async (t) => {
    const { locks, addon } = await scripted(t)
    const seen = request(locks, "abc")
    await addon.grant("b")
    await addon.answered("a")
    await addon.grant("a")
    assert.deepEqual(seen, [ "b" ])
    await addon.answered("c")
    assert.deepEqual(seen, [ "b", "a" ])
})

test("a grant that is lost or aborted while it is held back starts no callback", async (t) => {
    const { locks, addon } = await scripted(t)
    const controller = new AbortController()
    const seen = request(locks, "ab")
    request(locks, "c", { signal: controller.signal }, seen)
    request(locks, "d", {}, seen)
    await addon.grant("b", "c", "d")
    await addon.lose("b")
    controller.abort()
    await turn()
    await addon.grant("a")
    assert.deepEqual([ seen, addon.cancelled ], [ [ "b ERR_LOCK_LOST", "c AbortError", "a", "d" ], [ "c" ] ])
})

test("a request that has failed or was aborted leaves the sequence", async (t) => {
    const { locks, addon } = await scripted(t)
    const controller = new AbortController()
    request(locks, "a", { signal: controller.signal })
    request(locks, "b")
    const seen = request(locks, "c")
    controller.abort()
    await addon.fail("b", "ERR_AUTH")
    await addon.grant("c")
    assert.deepEqual(seen, [ "c" ])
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
