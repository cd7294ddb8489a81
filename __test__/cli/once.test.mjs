// ipc-mutex exec --once-every
import { describe, test } from "node:test"
import assert from "node:assert/strict"
import { spawnSync } from "node:child_process"
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { fileURLToPath } from "node:url"
import { describeHungRun } from "../../lib/cli/hung-run.js"
import { Inspector } from "../../lib/inspector.js"
import { manager } from "../support/manager/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { postgres, redis } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { opened, place, shell } from "./machine.mjs"
import { PATIENT, READ_MARK_FIRST, run, start } from "./programs.mjs"
import { withClockAt } from "../support/time-of-day.mjs"

watchLeaks()
/** A period that does not end during the test. */
const ONCE = [ "exec", "--once-every", "1500000000" ]

async function outcome (t, ...args) {
    const { code, stdout, stderr } = await run(t, "ipc-mutex", [ ...args, ...shell("echo ran; exit 7") ])
    return [ code, stdout + stderr ]
}

const lastPeriod = async (t, url) => JSON.parse((await run(t, "ipc-mutex", [ "status", "--json", url ])).stdout).lastPeriod
/** Resolves when `exec` names the lock's holder, which must first be a second old. */
const hungLine = (t, ...args) => waitFor(async () => String(await outcome(t, "exec", "--once-every", "1", ...args)).match(/^.* is skipped: .*max_hold.*\n$/)?.[0],
    { timeout: 120_000, what: "the line about a hung run" })
const mark = (t, url, date) => manager(t, { url: () => url.replace("job", "") }).once("job", { at: new Date(date) }, () => {})

describe("--once-every", () => {
    test("runs a command once, even if it fails, under either spelling of the name", async (t) => {
        const server = await redis(t), { url } = place(t)
        for (const urlOf of [ (id) => url.replace("job", id), (id) => server.url(id, PATIENT) ]) {
            assert.deepEqual(await outcome(t, ...ONCE, urlOf("job")), [ 7, "ran\n" ])
            assert.deepEqual(await outcome(t, ...ONCE, "--name", "job", urlOf("")), [ 0, "" ])
        }
        assert.deepEqual(await outcome(t, ...ONCE, "-E", "3", url), [ 3, "ipc-mutex: \"job\" has already started in this period\n" ])
        assert.deepEqual(await outcome(t, "exec", "--once-every", "1", url), [ 7, "ran\n" ])
    })

    test("blames a refused parameter, and the id only if that is at fault", async (t) => {
        const { port } = await redis(t), refusal = async (rest) => String(await outcome(t, ...ONCE, `rpm+redis://127.0.0.1:${port}/${rest}`))
        assert.match(await refusal("job?keyPrefix=shop"), /^64,.*"keyPrefix" in URL has no effect/)
        assert.match(await refusal("job/more"), /^64,.*cannot tell the lock's name/)
    })

    test("skips the next period while the command runs, and ends the command at a loss", async (t) => {
        const { url } = place(t)
        const job = start(t, "ipc-mutex", [ ...ONCE, url, ...shell("echo in; exec sleep 1000") ])
        await job.says("in\n")
        assert.deepEqual(await outcome(t, "exec", "-v", "-n", "--once-every", "86400", url), [ 0, "ipc-mutex: \"job\" is still running\n" ])
        await (await opened(t, url)).lock({ steal: true })
        assert.equal((await job.end()).code, 75)
    })

    test("names a holder that is older than one period, and keeps its exit code", async (t) => {
        const server = await redis(t)
        for (const url of [ place(t).url, server.url("job", PATIENT) ]) {
            const job = start(t, "ipc-mutex", [ ...ONCE, url, ...shell("echo in; exec sleep 1000") ])
            await job.says("in\n")
            const line = `ipc-mutex: "job" is skipped: its lock is held for .* by sh \\(host .*, pid ${job.pid}\\); max_hold.* ends such runs\n$`
            assert.match(await hungLine(t, url), new RegExp(`^0,${line}`))
            assert.match(await hungLine(t, "--retry", "-E", "3", url), new RegExp(`^3,${line}`))
            assert.deepEqual(await outcome(t, "exec", "--once-every", "86400", "-n", url), [ 0, "" ], "a young holder")
            assert.deepEqual(await outcome(t, ...ONCE, url), [ 0, "" ], "a period that is done")
        }
    })

    test("-E 0 prints nothing about a hung run, unless --verbose asks", async (t) => {
        const { url } = place(t), quiet = [ "exec", "--once-every", "1", "-E", "0", url ]
        await start(t, "ipc-mutex", [ ...ONCE, url, ...shell("echo in; exec sleep 1000") ]).says("in\n")
        assert.match(await hungLine(t, "-E", "0", "-v", url), /^0,/)
        assert.deepEqual(await outcome(t, ...quiet), [ 0, "" ])
    })

    test("waits for a lock that somebody holds for a moment, and then runs the period", async (t) => {
        const { url } = place(t), reader = await (await opened(t, url)).lock({ shared: true })
        const job = start(t, "ipc-mutex", [ ...ONCE, url, ...shell("echo ran") ], { env: { NODE_DEBUG: "ipc-mutex" } })
        await waitFor(() => job.stderr.includes("job skipped (running)"), { what: "the first try" })
        await reader.release()
        const { code, stdout } = await job.end()
        assert.deepEqual([ code, stdout ], [ 0, "ran\n" ])
    })

    test("says that the period has not run if the lock stays held", async (t) => {
        const { url } = place(t)
        await (await opened(t, url)).lock()
        assert.match(String(await outcome(t, ...ONCE, url)), /^0,ipc-mutex: "job" is skipped, and has not run in this period/)
    })

    test("refuses a number that is plainly milliseconds", async (t) => {
        const every = (seconds) => outcome(t, "exec", "--once-every", String(seconds), place(t).url)
        for (const [ meant, days ] of [ [ 60, 0.7 ], [ 3600, 41.7 ], [ 86_400, 1000 ], [ 604_800, 7000 ] ])
            assert.deepEqual(await every(meant * 1000),
                [ 64, `ipc-mutex: --once-every takes seconds, so ${meant}000 is ${days} days: write ${meant}s for milliseconds, or else ${meant}000s\n` ])
        // As milliseconds, 125 and 250 days are 3 and 6 hours.
        for (const seconds of [ 18_000, 125 * 86_400, 250 * 86_400, 730 * 86_400, "1000d", "60000s", "1h30m" ])
            assert.deepEqual(await every(seconds), [ 7, "ran\n" ], `${seconds}`)
    })

    test("on advisory locks, the mark shows that a run has hung", async (t) => {
        const server = await postgres(t, { database: "postgres", marks: true }), url = server.url("job", PATIENT)
        const job = start(t, "ipc-mutex", [ ...ONCE, url, ...shell("echo in; exec sleep 1000") ])
        await job.says("in\n")
        assert.match(await hungLine(t, url),
            new RegExp(`^0,ipc-mutex: "job" is skipped: .* pid ${job.pid}\\), and the period of its last start began \\d+ d.* ago; max_hold.*\n$`))
    })

    test("on advisory locks, a young run is not reported after periods without a success", async (t) => {
        const server = await postgres(t, { database: "postgres", marks: true }), url = server.url("job", PATIENT)
        const every = (seconds) => [ "exec", "--once-every", seconds, "--retry", url ]
        await mark(t, url, "2001-02-03")
        await start(t, "ipc-mutex", [ ...every("86400"), ...shell("echo in; exec sleep 1000") ]).says("in\n")
        assert.deepEqual(await outcome(t, ...every("86400"), "-n"), [ 0, "" ])
        assert.match(await hungLine(t, "--retry", url), /^0,.* is skipped: .* its last success began/)
    })

    test("on advisory locks with --retry, a run has hung only if the last success is two periods old", async (t) => {
        const server = await postgres(t, { database: "postgres", marks: true }), url = server.url("job", PATIENT), age = 15 * 86_400_000
        await mark(t, url, new Date(Date.now() - age).setMilliseconds(0))
        await start(t, "ipc-mutex", [ "exec", url, ...shell("echo in; exec sleep 1000") ]).says("in\n")
        // As for a service whose session has served many runs.
        t.mock.method(Inspector.prototype, "sessionStartOf", () => new Date(0))
        const subject = { url: server.url("", PATIENT), name: "job" }
        const hasHung = async (periods, retry) => await describeHungRun(subject, { every: age / periods, retry }) !== undefined
        assert.deepEqual(await Promise.all([ hasHung(0.5, false), hasHung(1.5, false), hasHung(1.5, true), hasHung(2.5, true) ]), [ false, true, false, true ])
    })

    test("the manual's crontab works with the environment of cron", async (t) => {
        const server = await redis(t), { folder } = place(t), top = fileURLToPath(new URL("../../", import.meta.url))
        mkdirSync(join(folder, "node_modules/.bin"), { recursive: true })
        symlinkSync(join(top, "bin/ipc-mutex.js"), join(folder, "node_modules/.bin/ipc-mutex"))
        writeFileSync(join(folder, "nightly-report"), "#!/usr/bin/env node\nconsole.log('ran')\n", { mode: 0o755 })
        const lines = readFileSync(join(top, "docs/command-line.md"), "utf8").match(/```sh\n([^`]*^0 3 \* \* \*[^`]*)\n```/m)[1]
            .replaceAll("/srv/app", folder).replace("/usr/local/bin", dirname(process.execPath)).replace(/redis:\S*/, () => server.url("", PATIENT)).split("\n")
        const variables = Object.fromEntries(lines.slice(0, -1).map((line) => line.match(/^(\w+)=(.*)/).slice(1)))
        const env = { PATH: "/usr/bin:/bin", IPC_MUTEX_NATIVE: process.env.IPC_MUTEX_NATIVE, ...variables }
        const { status, stdout, stderr } = spawnSync("/bin/sh", [ "-c", lines.at(-1).replace(/^(\S+ +){5}/, "") ], { env, cwd: "/", encoding: "utf8" })
        assert.deepEqual([ status, stdout, stderr ], [ 0, "ran\n", "" ])
    })

    test("a command that cannot start leaves the mark as it was", async (t) => {
        const { url, folder } = place(t), before = "2001-02-03T00:00:00.000Z"
        await mark(t, url, before)
        writeFileSync(join(folder, "plain"), "#!/bin/sh\n", { mode: 0o644 })
        writeFileSync(join(folder, "orphan"), "#!/no/such/interpreter\n", { mode: 0o755 })
        for (const [ file, code ] of [ [ "absent", 127 ], [ "plain", 126 ], [ "orphan", 126 ] ])
            assert.equal((await run(t, "ipc-mutex", [ ...ONCE, url, "--", join(folder, file) ], READ_MARK_FIRST)).code, code)
        assert.equal(await lastPeriod(t, url), before)
        // A command that has started uses up the period, whatever its exit code.
        assert.equal((await run(t, "ipc-mutex", [ ...ONCE, url, ...shell("exit 127") ])).code, 127)
        assert.deepEqual(await outcome(t, ...ONCE, url), [ 0, "" ])
    })

    test("with --retry, only a success uses up the period", async (t) => {
        const args = [ ...ONCE, "--retry", place(t).url ]
        assert.deepEqual(await outcome(t, ...args), [ 7, "ran\n" ])
        assert.equal((await run(t, "ipc-mutex", [ ...args, ...shell("kill $$") ])).signal, "SIGTERM")
        assert.deepEqual(await run(t, "ipc-mutex", [ ...args, ...shell("echo ran") ]), { code: 0, signal: null, stdout: "ran\n", stderr: "" })
        assert.deepEqual(await outcome(t, ...args), [ 0, "" ])
    })

    test("an exit code of 0 after a forwarded SIGTERM is no success with --retry, and after SIGUSR1 it is", async (t) => {
        const stopped = async (signal, ...args) => {
            const job = start(t, "ipc-mutex", [ ...ONCE, ...args, ...shell("trap 'exit 0' TERM USR1; echo in; while :; do sleep 1; done 2>&-") ])
            await job.says("in\n")
            process.kill(job.pid, signal)
            const { code, stderr } = await job.end()
            return [ code, /does not count/.test(stderr), await outcome(t, ...ONCE, ...args) ]
        }
        assert.deepEqual(await stopped("SIGTERM", "--retry", place(t).url), [ 143, true, [ 7, "ran\n" ] ])
        assert.deepEqual(await stopped("SIGUSR1", "--retry", place(t).url), [ 0, false, [ 0, "" ] ])
        assert.deepEqual(await stopped("SIGTERM", place(t).url), [ 0, false, [ 0, "" ] ])
    })

    test("with --retry, a success that cannot be marked is reported", async (t) => {
        const { url, folder } = place(t)
        await mark(t, url, 1000)
        const { code, stderr } = await run(t, "ipc-mutex", [ ...ONCE, "--retry", url, ...shell("echo damaged | tee \"$0\"/period-*"), folder ])
        assert.equal(code, 69)
        assert.match(stderr, /has succeeded, but may run again in this period: once\(\) cannot use the file/)
    })

    test("with --time-zone, a day begins at that zone's midnight", async (t) => {
        const { url } = place(t)
        assert.deepEqual(await outcome(t, "exec", "--once-every", "86400", "--time-zone", "Asia/Kolkata", url), [ 7, "ran\n" ])
        assert.match(await lastPeriod(t, url), /T18:30:00\.000Z$/)
        assert.match(String(await outcome(t, ...ONCE, "--time-zone", "Mars/Olympus", url)), /^64,.*--time-zone takes the name of a time zone/)
        for (const option of [ "--retry", "--time-zone=UTC" ])
            assert.match(String(await outcome(t, "exec", option, url)), /^64,.* needs --once-every/)
    })

    test("a period of over an hour needs a zone where the machine has summer time, and BST is no zone", async (t) => {
        const inBerlin = async (...args) => {
            const env = { TZ: "Europe/Berlin" }
            const { code, stderr } = await run(t, "ipc-mutex", [ "exec", "--once-every", ...args, place(t).url, "--", "true" ], { env })
            return `${code} ${stderr}`
        }
        assert.match(await inBerlin("1d"), /^64 .*add --time-zone/)
        assert.match(await inBerlin("1d", "--time-zone", "BST"), /^64 .*ambiguous: write "Europe\/London"/)
        assert.deepEqual([ await inBerlin("1h"), await inBerlin("1d", "--time-zone", "UTC") ], [ "0 ", "0 " ])
    })

    test("fails at a mark far in the future, with its date", async (t) => {
        const { url } = place(t)
        await withClockAt("2999-01-01", () => mark(t, url, "2999-01-01"))
        assert.match(String(await outcome(t, ...ONCE, url)), /^69,ipc-mutex: .*future.*2999-01-01.*\n$/)
    })

    test("refuses what it cannot obey", async (t) => {
        for (const args of [ [ "0" ], [ "500ms" ], [ "1.5" ], [ "1M" ], [ "5w" ], [ "5", "-s" ], [ "5", "-w", "1" ] ])
            assert.match((await outcome(t, "exec", "--once-every", ...args, place(t).url)).join(), /^64,.*--once-every takes/)
    })
})
