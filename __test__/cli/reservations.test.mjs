// `status` shows reservations, and `release` ends one only when asked to.
import { after, describe, test } from "node:test"
import assert from "node:assert/strict"
import { manager } from "../support/manager/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { legacyNumber } from "../support/legacy.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { postgres, redis } from "../support/servers.mjs"
import { onLinux } from "../support/systems.mjs"
import { PATIENT, PREFIX_HINT, run } from "./programs.mjs"

watchLeaks()
const HOUR = 3_600_000
const urls = {
    lpm: `lpm:?dir=${encodeURIComponent(lockFolder())}`,
    redis: (await redis(after)).url("", PATIENT),
    "advisory locks": (await postgres(after, { database: "postgres", mayCreate: true })).url("", PATIENT)
}

for (const [ store, url ] of Object.entries(urls))
    describe(store, () => {
        const caller = (t) => async (word, ...options) => {
            const { code, stdout, stderr } = await run(t, "ipc-mutex", [ word, url, ...options ])
            return `${code} ${stdout}${stderr}`
        }

        test("only --reservation ends a reservation, and --owner spares another owner", async (t) => {
            const locks = manager(t, { url: () => url }), call = caller(t), release = (...options) => call("release", "--name", "a/b", ...options)
            assert.equal(await release("--reservation"), `0 "a/b" is not reserved: nothing to release\n${PREFIX_HINT}`)
            const { token } = await locks.tryReserve("a/b", HOUR, { owner: "job 7" })
            assert.match(await call("status", "--name", "a/b"), /^0 "a\/b" is reserved by "job 7" until \d{4}-[^ ]+Z \(in (1 h|\d+ min[^)]*)\)\n$/)
            const { reservation } = JSON.parse((await call("status", "--name", "a/b", "--json")).slice(2))
            assert.deepEqual([ reservation.owner, reservation.token, new Date(reservation.end) > Date.now() ], [ "job 7", String(token), true ])
            assert.match(await release(), /^1 .*reserved by "job 7".*add --reservation\n$/)
            assert.match(await release("--reservation", "--owner", "job 8"), /^1 .*not released: it is reserved by "job 7"/)
            assert.equal((await locks.reservation("a/b")).token, token)
            assert.match(await release("--reservation", "--owner", "job 7"), /^0 released "a\/b", which was reserved by "job 7"/)
            assert.equal(await locks.reservation("a/b"), null)
        })

        test("a listing and a search behind a prefix find reservations, whose owners stay text", async (t) => {
            const locks = manager(t, { url: () => url }, { prefix: "shop:" }), call = caller(t), owner = "x\u001b[2J\ny"
            const booked = await locks.tryReserve("cart", Infinity, { owner }), line = "\"shop:cart\" is reserved by \"x?[2J y\" without an end"
            if (!onLinux.skip) {
                const { stdout } = await run(t, "ipc-mutex", [ "status", url, "--name", "cart" ], { terminal: true })
                assert.ok(stdout.includes(`but ${line}; if your program has the prefix "shop:"`), stdout)
            }
            assert.doesNotMatch((await call("release", "--name", "shop:cart")).trimEnd(), /\p{Cc}/u)
            if (store !== "advisory locks") {
                assert.equal(await call("status"), `0 ${line}\n`)
                assert.deepEqual(JSON.parse((await call("status", "--json")).slice(2)).reservation, { owner, token: String(booked.token) })
            }
            await booked.release()
        })
    })

test("status shows an advisory lock although the server has no connection left for the table", async (t) => {
    const server = await postgres(t, { database: "postgres" }), url = server.url("", PATIENT)
    await server.admin.query(`SELECT pg_advisory_lock(${legacyNumber("foo")})`)
    await server.admin.query(`ALTER ROLE "${server.user}" CONNECTION LIMIT 3`)
    const { code, stdout } = await run(t, "ipc-mutex", [ "status", url, "--name", "foo" ])
    assert.deepEqual([ code, stdout.split("\n")[0] ], [ 0, "lock \"foo\" is held" ])
})

test("--owner needs --reservation, which takes no --pid", async (t) => {
    for (const options of [ [ "--owner", "a" ], [ "--reservation", "--pid", "7" ] ])
        assert.equal((await run(t, "ipc-mutex", [ "release", urls.lpm, "--name", "a", ...options ])).code, 64)
})
