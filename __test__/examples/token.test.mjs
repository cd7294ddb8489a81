// The token recipe in two processes, with each step failing and slow. recipes.test.mjs runs it behind Express, through SIGTERM.
import assert from "node:assert/strict"
import { test } from "node:test"
import { LockManager } from "../../index.mjs"
import { waitFor } from "../support/children.mjs"
import { blocks } from "./blocks.mjs"
import { startFleet } from "./recipe-fleet.mjs"

const HOUR = 3_600_000, TIMED_OUT = "timed out waiting for a new token"

test("the short form in the manual refreshes once for two managers, also after a failed refresh", async (t) => {
    const { code } = blocks("docs/recipes.md", [ "javascript" ]).find((block) => block.code.includes("function accessToken"))
    const { accessToken } = await import(`data:text/javascript,export ${encodeURIComponent(code.replace("20_000", "600_000"))}`)
    const managers = [ 0, 1 ].map(() => new LockManager("spm:", { maxPending: 5 }))
    t.after(() => Promise.all(managers.map((locks) => locks.close())))
    let stored = { serial: 0, expiresAt: 0 }
    const saved = { read: async () => stored, write: async (token) => { stored = token } }
    const refresh = t.mock.fn(async ({ serial }) => ({ serial: serial + 1, expiresAt: Date.now() + HOUR }))

    await assert.rejects(accessToken(managers[0], "token", saved, () => Promise.reject(new Error("outage"))), /outage/)
    const tokens = await Promise.all(managers.flatMap((locks) => Array.from({ length: 20 }, () => accessToken(locks, "token", saved, refresh))))
    assert.deepEqual([ tokens.map(({ serial }) => serial), refresh.mock.callCount() ], [ Array(40).fill(1), 1 ])
})

test("the token recipe", async (t) => {
    const fleet = await startFleet(t, 2), [ one, other ] = fleet
    const everywhere = async (...args) => [ ...new Set((await Promise.all(fleet.map((instance) => instance.call(...args)))).flat()) ]

    /** At time 0, the token "t0" has `left` ms to live. The provider accepts each refresh token once. */
    async function newAccount ({ left = 0, lifetime = HOUR, checkWrite, lock = () => {} } = {}) {
        const account = { saved: { accessToken: "t0", refreshToken: 0, expiresAt: left }, refreshes: 0 }
        let now
        account.setTime = (time) => everywhere("setTime", now = time)
        for (const instance of fleet)
            instance.use({
                lock,
                read: () => account.saved,
                write (token, old) {
                    checkWrite?.(token)
                    if (account.saved.accessToken === old.accessToken)
                        account.saved = token
                },
                refresh ({ refreshToken }) {
                    assert.equal(refreshToken, account.refreshes++, "invalid_grant")
                    return { accessToken: `t${account.refreshes}`, refreshToken: account.refreshes, expiresAt: now + lifetime }
                }
            })
        await account.setTime(0)
        return account
    }

    async function assertRefreshedOnce (account) {
        assert.deepEqual([ await everywhere("burst"), account.saved.accessToken, account.refreshes ], [ [ "t1" ], "t1", 1 ])
    }

    await t.test("an early refresh is saved before the call resolves, so that a script may then exit", async () => {
        const account = await newAccount({ left: 25_000 })
        assert.deepEqual([ await one.call("token"), account.saved.accessToken ], [ "t1", "t1" ])
    })

    await t.test("the wait for the lock is brief only if the token outlasts it", async () => {
        const timeouts = []
        for (const left of [ 25_000, 400, 0 ]) {
            await newAccount({ left, lock: (timeout) => void timeouts.push(timeout) })
            assert.equal(await one.call("token"), "t1")
        }
        assert.deepEqual(timeouts, [ 500, 20_000, 20_000 ])
    })

    for (const [ state, left ] of [ [ "expired", 0 ], [ "still valid", 25_000 ] ]) {
        for (const call of [ "read 1", "lock 1", "read 2", "refresh 1" ])
            await t.test(`recovers if ${call} fails, with a token that is ${state}`, async () => {
                const account = await newAccount({ left })
                one.fail(call)
                assert.equal(await one.call("token"), left > 0 && call !== "read 1" ? "t0" : `${call} failed`)
                await assertRefreshedOnce(account)
            })

        for (const call of [ "read 2", "refresh 1", "write 1" ])
            await t.test(`ends the wait for a slow ${call} but saves the result, with a token that is ${state}`, async () => {
                const account = await newAccount({ left }), slow = one.delay(call, { isPerformed: call !== "write 1" })
                const first = one.call("token"), resume = await slow, second = other.call("token")
                await other.waitsFor("token")
                await one.call("timeOut")
                assert.equal(await first, left > 0 ? "t0" : TIMED_OUT)
                resume()
                assert.equal(await second, "t1")
                await assertRefreshedOnce(account)
            })
    }

    for (const call of [ "read 1", "lock 1" ])
        await t.test(`uses the token that another instance saved during a slow ${call}`, async () => {
            const account = await newAccount(), slow = one.delay(call, { isPerformed: true }), first = one.call("token"), resume = await slow
            assert.equal(await other.call("token"), "t1")
            resume()
            assert.equal(await first, "t1")
            await assertRefreshedOnce(account)
        })

    await t.test("keeps the lock, logs and retries while writes fail", async () => {
        const account = await newAccount()
        for (let attempt = 1; attempt <= 20; attempt++)
            one.fail(`write ${attempt}`)
        const slow = one.delay("write 21"), first = one.call("token"), resume = await slow, second = other.call("token")
        await other.waitsFor("token")
        resume()
        assert.deepEqual([ await first, await second ], [ "t1", "t1" ])
        await assertRefreshedOnce(account)
        await waitFor(() => one.child.stderr.includes("token: Error: write 20 failed"))
    })

    await t.test("uses a valid token if both the provider and the next read fail", async () => {
        await newAccount({ left: 25_000 })
        one.fail("refresh 1")
        one.fail("read 3")
        assert.equal(await one.call("token"), "t0")
    })

    await t.test("does not fall back to a token that expired during a slow read", async () => {
        const account = await newAccount({ left: 25_000 })
        one.fail("refresh 1")
        const slow = one.delay("read 3"), first = one.call("token"), resume = await slow
        await account.setTime(25_000)
        resume()
        assert.equal(await first, "refresh 1 failed")
    })

    await t.test("never returns a refused token, and replaces it once for 60 requests", async () => {
        const account = await newAccount({ left: HOUR }), refused = account.saved
        const slow = one.delay("read 1"), ordinary = one.call("token"), resume = await slow
        one.fail("refresh 1")
        assert.equal(await one.call("token", refused), "refresh 1 failed")
        resume()
        assert.equal(await ordinary, "t0")
        const lock = await one.locks.lock("token"), bursts = everywhere("burst", refused)
        await Promise.all(fleet.map((instance) => instance.waitsFor("token")))
        await lock.release()
        assert.deepEqual([ await bursts, await one.call("token", refused) ], [ [ "t1" ], "t1" ])
        await assertRefreshedOnce(account)
    })

    for (const [ lifetime, due ] of [ [ 10_000, 5000 ], [ 60_000, 30_000 ], [ HOUR, HOUR - 30_000 ] ])
        await t.test(`refreshes a token that lives ${lifetime} ms after ${due} ms`, async () => {
            const account = await newAccount({ lifetime })
            await assertRefreshedOnce(account)
            await account.setTime(due - 1)
            await assertRefreshedOnce(account)
            await account.setTime(due)
            assert.deepEqual(await everywhere("burst"), [ "t2" ])
        })

    for (const needsField of [ false, true ])
        for (const failure of [ undefined, "write 1", "write 2" ].slice(0, needsField ? 2 : 3))
            await t.test(`saves the token if the table ${needsField ? "requires" : "lacks"} refreshAt, and ${failure ?? "nothing"} fails`, async () => {
                const account = await newAccount({ checkWrite: (token) => assert.equal("refreshAt" in token, needsField) })
                if (failure !== undefined)
                    one.fail(failure)
                assert.equal(await one.call("token"), "t1")
                await assertRefreshedOnce(account)
            })

    for (const [ call, result ] of [ [ "read 2", "ERR_LOCK_LOST" ], [ "refresh 1", "t1" ] ])
        await t.test(`gives ${result} if the lock is lost during ${call}`, async () => {
            const account = await newAccount(), slow = one.delay(call), first = one.call("token"), resume = await slow
            one.fail("write 1")
            await one.loses("token")
            resume()
            assert.equal(await first, result)
            await assertRefreshedOnce(account)
        })

    await t.test("keeps a newer token when a retried write arrives late", async () => {
        const account = await newAccount()
        one.fail("write 1", { isPerformed: true })
        const slow = one.delay("write 2"), first = one.call("token"), resume = await slow
        await one.loses("token")
        assert.equal(await other.call("token", account.saved), "t2")
        resume()
        assert.deepEqual([ await first, account.saved.accessToken ], [ "t2", "t2" ])
    })
})
