// On advisory locks, the names of two pods differ only at their ends.
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { fileURLToPath } from "node:url"
import { isHost } from "../../lib/host/name.js"
import { sessionStatements } from "../examples/blocks.mjs"
import { manager } from "../support/manager/world.mjs"
import { PgClient } from "../support/clients/pg.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { postgres } from "../support/servers.mjs"
import { onLinux } from "../support/systems.mjs"
import { waitFor } from "../support/waiting.mjs"
import { PATIENT, run, start } from "./programs.mjs"

watchLeaks()
const server = await postgres(after, { database: "postgres", marks: true, mayCreate: true }), url = server.url("", PATIENT)
const { list, end } = sessionStatements()
/** The commands shed what NODE_OPTIONS loads. */
const by = [ "sh", "-c", "node=$1; shift; exec \"$node\" --require \"$0\" \"$@\"", fileURLToPath(new URL("pod.cjs", import.meta.url)) ]

/** Chooses from the list as the manual says: by the pid, and by the start and the end of the host. */
async function sessionsOf (client, host, pid) {
    return (await client.query(list)).filter(([ , name ]) =>
        name.startsWith(`ipc-mutex ${host.slice(0, 28)}`) && name.split(" ")[2] === String(pid) && name.includes(host.slice(-3)))
}

/** Starts a job on the host `pod`, and waits until its record reads "running". */
async function hang (t, pod, name) {
    const locks = manager(t, { url: () => url }), args = [ "exec", "--once-every", "1d", "--record", "--name", name, url, "--", "sleep", "1000" ]
    const job = start(t, "ipc-mutex", args, { by, env: { POD: pod } })
    await waitFor(async () => (await locks.lastRun(name))?.state === "running", { timeout: 60_000, what: "the job to run" })
    return job
}

for (const pod of [ "notification-service-7d9f8c6b54-x2k9p", "production-customer-notification-service-queue-7d9f8c6b54-x2k9p" ]) {
    test(`the manual's statements end only the pod, whose name has ${pod.length} characters`, onLinux, async (t) => {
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
        await others[0].query(end(await sessionsOf(others[0], host, pid)))
        assert.equal((await job.end()).code, 75)
        assert.deepEqual(await sessions(), before)
    })

    test(`release --host takes the pod's name of ${pod.length} characters, and not its neighbour's`, onLinux, async (t) => {
        const name = `release ${pod}`, { pid } = await hang(t, pod, name)
        const release = async (host) => (await run(t, "ipc-mutex", [ "release", "--name", name, "--pid", String(pid), "--host", host, url ])).code
        assert.deepEqual([ await release(pod.replace("x2k9p", "m4q7z")), await release(pod) ], [ 1, 0 ])
    })
}

test("release --host takes a name whose domain is not shown", onLinux, async (t) => {
    const host = "ip-172-31-22-33.eu-central-1.compute.internal", { pid } = await hang(t, host, "ec2")
    const release = async (name) => (await run(t, "ipc-mutex", [ "release", "--name", "ec2", "--pid", String(pid), "--host", name, url ])).code
    assert.deepEqual([ await release(host.replace("33", "34")), await release(host) ], [ 1, 0 ])
})

const POD = "notification-service-7d9f8c6b54-x2k9p", START = POD.slice(0, 28)

test("all spellings of a host match each other, but only on advisory locks", () => {
    const spellings = [ `${POD}.shop.svc.cluster.local`, POD, `${START}~k9p`, `${START}~54-x2k9p` ]
    for (const one of spellings)
        for (const other of spellings) {
            assert.deepEqual([ isHost(one, other), isHost(one, other, false) ], [ true, one === other ], `${one} ${other}`)
            assert.equal(isHost(one, other.replace("k9p", "q7z")), false, `${one} ${other}`)
        }
    assert.deepEqual([ isHost("web-1", "web-10"), isHost(undefined, POD) ], [ false, false ])
})

test("release does not take a holder whose name has lost its end for a neighbour with the same pid", async (t) => {
    const before = (await server.admin.locks()).map(({ key }) => key)
    const locks = manager(t, { url: () => server.url("", { ...PATIENT, lock_key: 64 }) })
    const { key } = (await locks.withLock("cut", () => server.admin.locks())).find((lock) => !before.includes(lock.key))
    const holder = new PgClient(server, { user: server.user, database: "postgres", application: `ipc-mutex ${START} 1 #abcd 0 checkout` })
    t.after(() => holder.disconnect())
    await holder.query(`SELECT pg_advisory_lock(${key >> 32n}, ${BigInt.asIntN(32, key)})`)
    const release = async (host) => (await run(t, "ipc-mutex", [ "release", "--name", "cut", "--pid", "1", "--host", host, `${url}&lock_key=64` ])).code
    assert.deepEqual([ await release(POD), await release(`${START}~k9p`) ], [ 1, 1 ])
})

test("sessions that spell one host differently are one holder, and the manual's statement finds both", async (t) => {
    const locks = manager(t, { url: () => server.url("", { ...PATIENT, lock_key: "both" }) })
    const before = (await server.admin.locks()).map(({ key }) => key)
    const keys = (await locks.withLock("both", () => server.admin.locks())).filter(({ key }) => !before.includes(key))
        .map(({ key, pair }) => pair ? `${key >> 32n}, ${BigInt.asIntN(32, key)}` : key)
    const sessions = [ `${POD} 1`, `${START} 1 #k9p +0 checkout` ]
        .map((name) => new PgClient(server, { user: server.user, database: "postgres", application: `ipc-mutex ${name}` }))
    t.after(() => Promise.all(sessions.map((session) => session.disconnect())))
    await Promise.all(sessions.map((session, at) => session.query(`SELECT pg_advisory_lock(${keys[at]})`)))
    const { held } = JSON.parse((await run(t, "ipc-mutex", [ "status", "--json", "--name", "both", `${url}&lock_key=both` ])).stdout)
    assert.deepEqual(held.map(({ pid, label }) => [ pid, label ]), [ [ 1, "checkout" ] ])
    assert.equal((await sessionsOf(sessions[0], POD, 1)).length, 2)
})
