// What status --name, release and reset do on any store.
import assert from "node:assert/strict"
import { LockManager } from "ipc-mutex"
import { aborted } from "../support/manager/world.mjs"
import { atEnd } from "../support/ending.mjs"
import { waitFor } from "../support/waiting.mjs"
import { PREFIX_HINT, READ_MARK_FIRST, RESET_ADVICE, run } from "./programs.mjs"

export const NAME = "reports/nightly", ID = "reports%2Fnightly", PERIOD = "2001-02-03T00:00:00.000Z"

/** An application and an operator, who both use `NAME` at `url`. */
export function scene (t, url) {
    const locks = new LockManager(url, { label: "web" })
    atEnd(t, () => locks.close())
    const call = (word, ...rest) => run(t, "ipc-mutex", [ word, url, "--name", NAME, ...rest ])
    const output = async (...args) => {
        const { code, stdout, stderr } = await call(...args)
        const advice = stdout.startsWith("cleared") ? RESET_ADVICE : ""
        assert.deepEqual({ code, stderr }, { code: 0, stderr: stdout.includes(": nothing to re") ? PREFIX_HINT : advice })
        return stdout
    }
    return { locks, call, output, runs: async (date = PERIOD) => (await locks.once(NAME, { at: new Date(date) }, () => {})).ran }
}

/** Runs the subtests on a store that has no job yet. */
export async function testOperators (t, url) {
    const { locks, call, output, runs } = scene(t, url)

    await t.test("status shows all that has the name, and release ends the lock's hold only", async () => {
        await runs()
        const permit = await locks.semaphore(NAME, { permits: 2 }).lock({ weight: 2 }), stuck = await locks.lock(NAME)
        const { id, storedId, held, permits, lastPeriod } = JSON.parse(await output("status", "--json"))
        assert.deepEqual([ id, storedId, held[0].pid, lastPeriod ], [ NAME, ID, process.pid, PERIOD ])
        assert.deepEqual([ permits.storedId, permits.held[0].weight ], [ `%permits%${ID}`, 2 ])
        const next = locks.withLock(NAME, ({ token }) => token)
        const refused = await call("release", "--pid", String(process.pid + 1))
        assert.deepEqual([ refused.code, stuck.signal.aborted ], [ 1, false ])
        assert.match(await output("release", "--pid", String(process.pid)), new RegExp(`^released lock "${NAME}", which was held .*pid ${process.pid}`))
        assert.equal((await aborted(stuck.signal)).code, "ERR_LOCK_LOST")
        assert.ok(await next > stuck.token)
        await permit.release()
    })

    await t.test("status --jobs lists the job", async () => {
        await runs()
        const { code, stdout, stderr } = await run(t, "ipc-mutex", [ "status", "--jobs", "--json", url ]), { id, lastPeriod } = JSON.parse(stdout)
        assert.deepEqual([ code, stderr, id, lastPeriod ], [ 0, "", url.startsWith("lpm:") ? undefined : NAME, PERIOD ])
    })

    await t.test("a command that cannot start keeps the mark, and reset clears it", async () => {
        await runs()
        const { code, stderr } = await run(t, "ipc-mutex", [ "exec", url, "--name", NAME, "--once-every", "60", "--", "no-such-command" ], READ_MARK_FIRST)
        assert.deepEqual([ code, stderr ], [ 127, "ipc-mutex: no-such-command: command not found\n" ])
        assert.equal((await output("reset")).replace(/\d+ d.* ago/, "long ago"),
            `cleared the mark of job "${NAME}", which was ${PERIOD}; that period began long ago\n`)
        assert.deepEqual([ await runs(), await runs() ], [ true, false ])
    })

    await t.test("reset --forget takes a job off the listing", async () => {
        await locks.once(NAME, { at: new Date("2002-01-01"), record: true }, () => {})
        await waitFor(async () => (await locks.lastRun(NAME))?.state === "succeeded", { timeout: 60_000, what: "the record" })
        assert.match(await output("reset", "--forget"), /^removed the last run of job .*\ncleared the mark .*\n$/)
        assert.equal((await run(t, "ipc-mutex", [ "status", "--jobs", url ])).stdout, "no job has a mark\n")
    })
}
