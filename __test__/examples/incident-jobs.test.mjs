// What docs/troubleshooting.md advises for a manual run, and for a restored backup.
import assert from "node:assert/strict"
import { once } from "node:events"
import { cpSync, statSync } from "node:fs"
import { request } from "node:http"
import { test } from "node:test"
import { LockManager } from "../../index.mjs"
import { steerClock } from "../schedules/clock.mjs"
import { startChild, waitFor } from "../support/children.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { onUnix } from "../support/systems.mjs"
import { blocks } from "./blocks.mjs"

const urlOf = (folder) => `lpm:?dir=${encodeURIComponent(folder)}`

test("the route for runNow() answers 202, and SIGTERM during its run stops all jobs cleanly", onUnix, async (t) => {
    const service = await startChild(t, new URL("run-now-service.mjs", import.meta.url), [], { env: { SHUTDOWN_TIMEOUT: "600000" } })
    const { port } = await service.message("listening")
    async function post (path) {
        const [ response ] = await once(request({ host: "127.0.0.1", port, method: "POST", path, agent: false }).end(), "response")
        return response.resume().statusCode
    }
    const answers = Promise.all([ post("/admin/bill"), post("/slow") ])
    await Promise.all([ "bill", "other", "slow" ].map((name) => service.message(`${name} began`)))
    assert.deepEqual(await service.kill("SIGTERM"), { code: 0, signal: null }, service.stderr)
    assert.deepEqual(await answers, [ 202, 200 ])
    assert.deepEqual(service.stdout.match(/\w+(?= stopped)/g).sort(), [ "bill", "other" ])
})

test("after a restored backup, the script keeps a finished run from repeating, and the next one runs", onUnix, async (t) => {
    const clock = steerClock(t, "2020-01-01T00:00Z"), live = lockFolder(t), backup = lockFolder(t), ran = { recorded: [], forgotten: [] }
    const { code } = blocks("docs/troubleshooting.md", [ "js" ]).find(({ file }) => file === "done.mjs")

    /** Runs an instance at noon of a day, until no run is due. */
    async function serve (folder, day) {
        clock.now = Date.UTC(2020, 0, day, 12)
        const locks = new LockManager(urlOf(folder))
        t.after(() => locks.close())
        for (const name of Object.keys(ran)) {
            locks.schedule(name, { cron: "0 3 * * *", timeZone: "UTC" }, ({ period }) => ran[name].push(period.getUTCDate()))
            await waitFor(async () => await locks.nextRun(name) > clock.now && !await locks.isLocked(name))
        }
        await locks.shutdown()
    }

    async function record (time) {
        const program = `Date.now = () => ${clock.now}\n${code.replace("ipc-mutex", new URL("../../index.mjs", import.meta.url))}`
        const env = { IPC_MUTEX_URL: urlOf(backup) }
        const script = await startChild(t, `data:text/javascript,${encodeURIComponent(program)}`, [ "recorded", time ], { env })
        return (await script.exit()).code
    }

    await serve(live, 1)
    await serve(live, 2)
    cpSync(live, backup, { recursive: true, filter: (path) => !statSync(path).isFIFO() })
    await serve(live, 3)
    assert.deepEqual([ await record("2020-01-04T03:00Z"), await record("2020-01-03T04:00+01:00") ], [ 1, 0 ])
    await serve(backup, 3)
    await serve(backup, 4)
    assert.deepEqual(ran, { recorded: [ 2, 3, 4 ], forgotten: [ 2, 3, 3, 4 ] })
})
