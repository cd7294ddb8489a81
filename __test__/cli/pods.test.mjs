// On advisory locks, the names of two pods differ only at their ends.
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { fileURLToPath } from "node:url"
import { manager } from "../manager/world.mjs"
import { PgClient } from "../support/clients/pg.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { postgres } from "../support/servers.mjs"
import { onLinux } from "../support/systems.mjs"
import { waitFor } from "../support/waiting.mjs"
import { PATIENT, run, start } from "./programs.mjs"

watchLeaks()
const server = await postgres(after, { database: "postgres", marks: true, mayCreate: true }), url = server.url("", PATIENT)
const [ , STATEMENT ] = readFileSync(new URL("../../docs/incident.md", import.meta.url), "utf8").match(/^\| PostgreSQL \| `([^`]+)`/m)
/** The commands shed what NODE_OPTIONS loads. */
const by = [ "sh", "-c", "node=$1; shift; exec \"$node\" --require \"$0\" \"$@\"", fileURLToPath(new URL("pod.cjs", import.meta.url)) ]

/** Starts a job on the host `pod`, and waits until its record reads "running". */
async function hang (t, pod, name) {
    const locks = manager(t, { url: () => url }), args = [ "exec", "--once-every", "1d", "--record", "--name", name, url, "--", "sleep", "1000" ]
    const job = start(t, "ipc-mutex", args, { by, env: { POD: pod } })
    await waitFor(async () => (await locks.lastRun(name))?.state === "running", { timeout: 60_000, what: "the job to run" })
    return job
}

for (const pod of [ "notification-service-7d9f8c6b54-x2k9p", "production-customer-notification-service-queue-7d9f8c6b54-x2k9p" ]) {
    test(`the incident page's statement ends only the pod, whose name has ${pod.length} characters`, onLinux, async (t) => {
        const job = await hang(t, pod, pod)
        const { held: [ { host, pid, label } ] } = JSON.parse((await run(t, "ipc-mutex", [ "status", "--json", "--name", pod, url ])).stdout)
        assert.match(host, new RegExp(`^${pod.slice(0, 28)}.*k9p$`))
        assert.match(label, /^sleep/)
        const rows = await server.admin.query(`SELECT application_name FROM pg_stat_activity WHERE application_name LIKE 'ipc-mutex % ${pid}%' ORDER BY 1`)
        const [ name ] = rows.flatMap(Object.values).filter((each) => each.includes("#k9p"))
        const others = [ [ name.replace("k9p", "q7z"), "postgres" ], [ name.replace(` ${pid}`, "$&0"), "postgres" ], [ name, "template1" ] ]
            .map(([ application, database ]) => new PgClient(server, { user: server.user, database, application }))
        t.after(() => Promise.all(others.map((other) => other.disconnect())))
        const sessions = () => Promise.all(others.map((other) => other.query("SELECT pg_backend_pid()"))), before = await sessions()
        await others[0].query(STATEMENT.replace("<host>", host).replace("<pid>", pid))
        assert.equal((await job.end()).code, 75)
        assert.deepEqual(await sessions(), before)
    })

    test(`release --host takes the pod's name of ${pod.length} characters, and not its neighbour's`, onLinux, async (t) => {
        const name = `release ${pod}`, { pid } = await hang(t, pod, name)
        const release = async (host) => (await run(t, "ipc-mutex", [ "release", "--name", name, "--pid", String(pid), "--host", host, url ])).code
        assert.deepEqual([ await release(pod.replace("x2k9p", "m4q7z")), await release(pod) ], [ 1, 0 ])
    })
}
