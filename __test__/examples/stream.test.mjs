// Each way in which the stream of examples/recipes/stream.mjs can end. recipes.test.mjs runs it behind Express.
import assert from "node:assert/strict"
import { test } from "node:test"
import { setImmediate as nextTurn } from "node:timers/promises"
import { streamWithLock } from "../../examples/recipes/stream.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { served } from "../testing/served.mjs"

watchLeaks()

const { signal: staying } = new AbortController()

async function* endless () {
    for (;;)
        yield await nextTurn("word")
}

test("five streams take turns, although nobody reads them yet", async (t) => {
    const { locks } = served(t), numbers = [ 1, 2, 3, 4, 5 ]
    let turns = 0
    const responses = await Promise.all(numbers.map(() => streamWithLock(locks, "chat", staying, async function* () {
        const turn = turns + 1
        yield await nextTurn(turn)
        turns = turn
    })))
    assert.deepEqual(await Promise.all(responses.map((response) => response.text())), numbers.map((turn) => `data: ${turn}\n\n`))
})

for (const way of [ "aborts the signal", "cancels the body" ])
    test(`if a client that leaves ${way}, the lock ends after the generator's cleanup`, async (t) => {
        const { locks } = served(t), client = new AbortController()
        let isClean = false
        const { body } = await streamWithLock(locks, "chat", client.signal, async function* () {
            try {
                yield* endless()
            }
            finally {
                await nextTurn()
                isClean = locks.isHeld("chat")
            }
        })
        await (way === "aborts the signal" ? client.abort() : body.cancel())
        await locks.withLock("chat", () => assert.ok(isClean))
    })

test("a client that has already left starts no work", async (t) => {
    for (const ifAvailable of [ false, true ])
        await assert.rejects(streamWithLock(served(t).locks, "chat", AbortSignal.abort(), assert.fail, { ifAvailable }), { name: "AbortError" })
})

test("a shutdown answers 503 to a stream that waits or comes later, and lets the running one end", async (t) => {
    const { locks } = served(t), { promise: last, resolve } = Promise.withResolvers()
    const running = await streamWithLock(locks, "chat", staying, async function* () { yield await last })
    const waiting = streamWithLock(locks, "chat", staying, assert.fail), ended = locks.shutdown()
    const later = [ false, true ].map((ifAvailable) => streamWithLock(locks, "other", staying, assert.fail, { ifAvailable }))
    assert.deepEqual((await Promise.all([ waiting, ...later ])).map(({ status }) => status), [ 503, 503, 503 ])
    resolve("whole")
    assert.equal(await running.text(), "data: \"whole\"\n\n")
    await ended
})

test("the options limit the wait and the hold", async (t) => {
    const { locks } = served(t)
    await locks.withLock("chat", () => assert.rejects(streamWithLock(locks, "chat", staying, assert.fail, { timeout: 1 }), /within 1 ms/))
    for (const ifAvailable of [ false, true ]) {
        const streamed = streamWithLock(locks, `chat:${ifAvailable}`, staying, endless, { ifAvailable, maxHold: 50 })
        await assert.rejects(streamed.then((response) => response.text()), { code: "ERR_LOCK_LOST", message: /maxHold/ })
    }
})

test("an error and a loss each fail the stream, and leave the lock free", async (t) => {
    const { server, locks } = served(t)
    await assert.rejects((await streamWithLock(locks, "chat", staying, () => { throw new Error("no model") })).text(), /no model/)
    const response = await streamWithLock(locks, "chat", staying, endless)
    await server.lose("chat")
    await assert.rejects(response.text(), { code: "ERR_LOCK_LOST" })
    assert.equal(await locks.isLocked("chat"), false)
})
