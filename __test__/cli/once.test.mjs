// ipc-mutex exec --once-every
import { describe, test } from "node:test"
import assert from "node:assert/strict"
import { watchLeaks } from "../support/leaks.mjs"
import { redis } from "../support/servers.mjs"
import { opened, place, shell } from "./machine.mjs"
import { PATIENT, run, start } from "./programs.mjs"

watchLeaks()
/** A period that does not end during the test. */
const ONCE = [ "exec", "--once-every", "1500000000" ]

async function outcome (t, ...args) {
    const { code, stdout, stderr } = await run(t, "ipc-mutex", [ ...args, ...shell("echo ran; exit 7") ])
    return [ code, stdout + stderr ]
}

describe("--once-every", () => {
    test("runs a command once, even if it fails, under either spelling of the name", async (t) => {
        const server = await redis(t), { url } = place(t)
        for (const urlOf of [ (id) => url.replace("job", id), (id) => server.url(id, PATIENT) ]) {
            assert.deepEqual(await outcome(t, ...ONCE, urlOf("job")), [ 7, "ran\n" ])
            assert.deepEqual(await outcome(t, ...ONCE, "--name", "job", urlOf("")), [ 0, "" ])
        }
        assert.deepEqual(await outcome(t, ...ONCE, "-E", "3", url), [ 3, "ipc-mutex: \"job\" has already run in this period\n" ])
        assert.deepEqual(await outcome(t, "exec", "--once-every", "1", url), [ 7, "ran\n" ])
    })

    test("skips the next period while the command runs, and ends the command at a loss", async (t) => {
        const { url } = place(t)
        const job = start(t, "ipc-mutex", [ ...ONCE, url, ...shell("echo in; exec sleep 1000") ])
        await job.says("in\n")
        assert.deepEqual(await outcome(t, "exec", "-v", "--once-every", "1", url), [ 0, "ipc-mutex: \"job\" is still running\n" ])
        await (await opened(t, url)).lock({ steal: true })
        assert.equal((await job.end()).code, 75)
    })

    test("refuses what it cannot obey", async (t) => {
        for (const args of [ [ "0" ], [ "5m" ], [ "5", "-s" ], [ "5", "-w", "1" ] ])
            assert.match((await outcome(t, "exec", "--once-every", ...args, place(t).url)).join(), /^64,.*--once-every takes/)
    })
})
