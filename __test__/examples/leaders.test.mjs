// The leaders of examples/ survive an error of their own work, and so does the service's job. table/switch.test.mjs has that of examples/switch.
import assert from "node:assert/strict"
import { once } from "node:events"
import { mkdirSync } from "node:fs"
import { get } from "node:http"
import { join } from "node:path"
import { json } from "node:stream/consumers"
import { test } from "node:test"
import { startChild, waitFor } from "../support/children.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { onUnix } from "../support/systems.mjs"
import { filesIn, page, root } from "./blocks.mjs"

watchLeaks()

const LONG = { timeout: 120_000 }

test("every lasting leader of the examples has retry", () => {
    const without = filesIn("examples").filter((path) => /^(?!.*\{ retry: true \}).*\.lead\(/m.test(page(path)))
    // The first leads for one print, and the second calls its locks.mjs.
    assert.deepEqual(without.sort(), [ "examples/prometheus/main.mjs", "examples/switch/main.mjs" ])
})

test("all copies of the service outlast an outage of its database, and one leads and bills afterwards", onUnix, async (t) => {
    const data = join(lockFolder(t), "data"), url = `lpm:?dir=${encodeURIComponent(lockFolder(t))}`
    const env = { IPC_MUTEX_URL: url, INVOICES: join(data, "invoices"), SCHEDULE: "* * * * * *", PORT: "0", SHUTDOWN_TIMEOUT: "600000" }
    const copies = await Promise.all([ 1, 2 ].map(() => startChild(t, join(root, "examples/service/main.mjs"), [], { env })))
    const until = (what, check) => waitFor(check, { ...LONG, what, hopeless: () => copies.some(({ result }) => result !== undefined) })

    await until("a failed term in each copy", () => copies.every(({ stderr }) => /IPC_MUTEX_LEAD.*ENOENT/.test(stderr)))
    const port = (await until("the port", () => /port (\d+)\n/.exec(copies[0].stdout)))[1]
    const lastRun = async () => json((await once(get(`http://127.0.0.1:${port}/jobs/billing`, { agent: false }), "response"))[0])
    await until("a failed job", async () => (await lastRun()).state === "failed")
    assert.equal((await lastRun()).lastSuccess, null)
    mkdirSync(data)
    await until("a success", async () => (await lastRun()).lastSuccess !== null)
    await until("a leader", () => copies.some(({ stdout }) => stdout.includes("leading")))
    for (const copy of copies)
        assert.deepEqual(await copy.kill("SIGTERM", LONG), { code: 0, signal: null }, copy.stderr)
})
