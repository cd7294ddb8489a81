// A client on a test host, which stays connected to a primary that has been replaced. Each call has a manager of its own, so that each goes there.
import { once } from "node:events"
import { LockManager } from "../../index.mjs"
import { waitFor } from "../support/waiting.mjs"

const HOUR = 3_600_000

/** Each resolves with whether its answer agrees with what has happened at the new primary. */
const CALLS = {
    reservation: async (locks) => await locks.reservation("released") === null,
    lastPeriod: async (locks) => await locks.lastPeriod("job") !== null,
    "tryReserve of a released name": async (locks) => await locks.tryReserve("vacated", HOUR) !== null,
    "tryReserve of a reserved name": async (locks) => await locks.tryReserve("taken", HOUR) === null,
    tryLock: async (locks) => await locks.tryLock("held") === null,
    once: async (locks) => !(await locks.once("job", { at: new Date(1000), timeout: 5000 }, () => {})).ran
}

const calls = await Promise.all(Object.entries(CALLS).map(async ([ name, call ], number) => {
    const locks = new LockManager(`${process.argv[2]}&ttl=${600 + number}`)
    await waitFor(() => locks.reservation("released"), { timeout: 180_000 })
    return async () => await call(locks).catch(({ code }) => [ "ERR_CONNECT", "ERR_TIMEOUT" ].includes(code)) ? [] : [ name ]
}))
process.send("ready")
await once(process, "message")
process.send({ name: "answers", wrong: (await Promise.all(calls.map((call) => call()))).flat() })
