// Fencing tokens: of two grants of one lock, the later one has the larger token.
import { test } from "node:test"
import assert from "node:assert/strict"
import { LockManager } from "../../index.mjs"
import { atEnd } from "../support/ending.mjs"
import { freshId, opened, two, waiting } from "../support/world.mjs"

export function tokens (world) {
    test("tokens grow from grant to grant, over objects, modes, closings and quiet times", async (t) => {
        const url = world.url(freshId())
        let last = 0n
        for (let round = 0; round < 4; round++) {
            const one = await opened(t, url), other = await opened(t, url)
            for (const options of [ {}, { shared: true }, {} ]) {
                for (const mutex of [ one, other, one ]) {
                    const lock = await mutex.lock(options)
                    assert.ok(lock.token > last, `${lock.token} after ${last}`)
                    last = lock.token
                    await lock.release()
                }
                // a hold without a token in between changes nothing
                await one.acquire()
                await one.release()
            }
            await one.close()
            await other.close()
        }
    })

    test("shared holds have a token each, and a later exclusive one a larger", async (t) => {
        const [ one, other ] = await two(t, world)
        const first = await one.lock({ shared: true }), second = await other.lock({ shared: true })
        const third = one.lock()
        await waiting(one, 1)
        assert.ok(second.token > first.token)
        await first.release()
        await second.release()
        const lock = await third
        assert.ok(lock.token > second.token)
        await lock.release()
    })

    test("token: false excludes and hands over without a token, and later tokens still grow", async (t) => {
        const [ one, other ] = await two(t, world)
        const before = await one.withLock({ token: true }, ({ token }) => token)
        const first = await one.tryLock({ token: false })
        assert.equal(first.token, undefined)
        assert.equal(await other.tryLock({ token: false }), null)
        const second = other.withLock({ token: false }, ({ token, signal }) => [ token, signal.aborted ])
        const third = other.withLock(({ token }) => token)
        await waiting(other, 2)
        await assert.rejects(one.release(), { code: "ERR_NOT_ACQUIRED" })
        await first.release()
        assert.deepEqual(await second, [ undefined, false ])
        assert.ok(await third > before)
    })

    test("token: false for a name and for several names", async (t) => {
        const locks = new LockManager(world.url("")), names = [ freshId(), freshId() ]
        atEnd(t, () => locks.close())
        await locks.open()
        await locks.withLock(names[0], { token: false }, async (lock) => {
            assert.equal(await locks.tryLock(names[0]), null)
            assert.equal(lock.token, undefined)
        })
        for (const method of [ "lock", "tryLock" ]) {
            const set = await locks[method](names, { token: false })
            assert.deepEqual([ set.tokens, new Set(set.names) ], [ undefined, new Set(names) ])
            assert.equal(await locks.tryLock(names[1]), null)
            await set.release()
        }
    })

    test("handing over gives larger tokens as well", async (t) => {
        const [ one, other ] = await two(t, world)
        let last = 0n
        const run = async (mutex) => {
            for (let round = 0; round < 20; round++)
                await mutex.withLock((lock) => {
                    assert.ok(lock.token > last)
                    last = lock.token
                })
        }
        await Promise.all([ run(one), run(other) ])
    })
}
