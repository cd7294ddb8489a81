// error.finished in both adapters for advisory-lock.
import assert from "node:assert/strict"
import { after, afterEach, test } from "node:test"
import version1 from "ipc-mutex/advisory-lock"
import version2 from "ipc-mutex/advisory-lock/v2"
import { Mutex, MutexError } from "ipc-mutex"
import { noLeftovers, postgres } from "../pgsql/patient.mjs"
import { deferred, fresh, rejection } from "../support/manager/world.mjs"
import { conString } from "./databases.mjs"

const server = await postgres(after)
// A lost hold is released in the background.
afterEach(() => noLeftovers(server))

/** The next release frees its lock, and then rejects. */
function failNextRelease (t) {
    const { mock } = t.mock.method(Mutex.prototype, "release", async function () {
        mock.restore()
        await this.release()
        throw new MutexError("ERR_CONNECT", "no answer")
    })
}

/** From now on, each hold finds at its next check that it is lost. */
const loseHolds = (t) => t.mock.method(Mutex.prototype, "isHeld", () => false).mock

for (const [ version, advisoryLock ] of Object.entries({ version1, version2 })) {
    const mutex = () => advisoryLock(conString(server))(fresh())

    test(`${version}: a failed release and a late loss have the function's value`, async (t) => {
        for (const [ fault, code ] of [ [ failNextRelease, "ERR_CONNECT" ], [ loseHolds, "ERR_LOCK_LOST" ] ]) {
            const error = await rejection(mutex().withLock(() => {
                fault(t)
                return 7
            }))
            assert.deepEqual([ error.code, error.finished ], [ code, { value: 7 } ])
        }
    })

    test(`${version}: an outer call does not show the inner value`, async (t) => {
        const error = await rejection(mutex().withLockShared(() => mutex().withLock(() => failNextRelease(t))))
        assert.deepEqual([ error.code, "finished" in error ], [ "ERR_CONNECT", false ])
    })
}

test("version1: calls that share a hold and its loss do not see each other's value", async (t) => {
    const mutex = version1(conString(server))(fresh()), started = deferred()
    const running = rejection(mutex.withLock(() => new Promise(started.resolve)))
    await started.promise
    const error = await rejection(mutex.withLock(() => loseHolds(t)))
    assert.deepEqual([ error === await running, "finished" in error ], [ true, false ])
})
