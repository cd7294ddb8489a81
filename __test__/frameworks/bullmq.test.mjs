// The programs of examples/reservations and examples/queue, run whole from the packed package, through restarts.
// time limit: 900 s
// time limit of a test: 600 s
import assert from "node:assert/strict"
import { once } from "node:events"
import { cpSync } from "node:fs"
import { createServer, request } from "node:http"
import { createRequire } from "node:module"
import { join } from "node:path"
import { json } from "node:stream/consumers"
import { test } from "node:test"
import { root } from "../../scripts/cargo.mjs"
import { standardUrl } from "../examples/urls.mjs"
import { startChild, waitFor } from "../support/children.mjs"
import { redis } from "../support/servers.mjs"
import { onUnix } from "../support/systems.mjs"
import { projectWith } from "./project.mjs"

const LONG = { timeout: 120_000 }

/** Keeps each export running until the test answers it. */
async function startWarehouse (t) {
    const calls = [], server = createServer(async (incoming, response) => {
        calls.push({ ...await json(incoming), answer: (status) => response.writeHead(status, { connection: "close" }).end() })
    })
    await once(server.listen(0, "127.0.0.1"), "listening")
    t.after(() => {
        server.close()
        server.closeAllConnections()
    })
    const next = () => waitFor(() => calls.shift(), { ...LONG, what: "an export" })
    return { url: `http://127.0.0.1:${server.address().port}`, calls, next }
}

/** Posts an export, and resolves to the status. `meanwhile` runs when the server has begun the request. */
async function post (port, account, meanwhile) {
    const headers = { "content-type": "application/json", expect: "100-continue" }
    const sent = request({ host: "127.0.0.1", port, path: "/exports", method: "POST", agent: false, headers })
    await once(sent, "continue")
    await meanwhile?.()
    const [ response ] = await once(sent.end(JSON.stringify({ account })), "response")
    return response.resume().statusCode
}

test("a handler reserves and a worker of BullMQ releases, through restarts of both", onUnix, async (t) => {
    // That project has BullMQ and Express.
    const project = projectWith("nestjs-11"), warehouse = await startWarehouse(t), server = await redis(t)
    cpSync(join(root, "examples"), join(project, "examples"), { recursive: true })
    const urls = { REDIS_URL: `redis://${server.host}:${server.port}`, LOCKS_URL: standardUrl(server, { connect_timeout: 120 }), WAREHOUSE_URL: warehouse.url }
    async function start (file, ready) {
        const child = await startChild(t, join(project, "examples/reservations", file), [], { env: { ...urls, PORT: "0", SHUTDOWN_TIMEOUT: "600000" } })
        const says = (pattern) => waitFor(() => pattern.exec(child.stdout), { ...LONG, what: () => `${pattern}: ${child.stdout}${child.stderr}` })
        const [ , port ] = await says(ready)
        const stop = () => process.kill(child.pid, "SIGTERM") && says(/stopping/)
        const ends = async () => assert.deepEqual(await child.exit(LONG), { code: 0, signal: null }, child.stderr)
        return { port, says, stop, ends, kill: () => child.kill("SIGKILL") }
    }
    const startWeb = () => start("main.mjs", /listening on port (\d+)/), startWorker = () => start("worker.mjs", /working/)

    let web = await startWeb()
    assert.deepEqual((await Promise.all(Array.from({ length: 10 }, () => post(web.port, "ada")))).sort(), [ 202, ...Array(9).fill(409) ])
    assert.equal(await post(web.port, "bob", web.stop), 202)
    await web.ends()
    web = await startWeb()
    assert.deepEqual([ await post(web.port, "ada"), await post(web.port, "bob") ], [ 409, 409 ])

    let worker = await startWorker()
    const [ ada, bob ] = [ await warehouse.next(), await warehouse.next() ].sort((a, b) => a.account.localeCompare(b.account))
    await worker.stop()
    assert.equal(await post(web.port, "ada"), 409)
    ada.answer(200)
    bob.answer(500)
    await worker.ends()
    await worker.says(/exported ada/)
    assert.deepEqual([ await post(web.port, "ada"), await post(web.port, "bob") ], [ 202, 202 ])

    await web.kill()
    worker = await startWorker()
    for (const again of [ await warehouse.next(), await warehouse.next() ]) {
        assert.ok(BigInt(again.token) > BigInt({ ada, bob }[again.account].token))
        again.answer(200)
        await worker.says(new RegExp(`exported ${again.account}`))
    }
    await worker.stop()
    await worker.ends()
    assert.deepEqual(warehouse.calls, [])
})

test("workers run one job per tenant, postpone the others, and finish a job at SIGTERM", onUnix, async (t) => {
    const project = projectWith("nestjs-11"), warehouse = await startWarehouse(t), server = await redis(t)
    cpSync(join(root, "examples/queue"), join(project, "queue"), { recursive: true })
    const urls = { REDIS_URL: `redis://${server.host}:${server.port}`, LOCKS_URL: standardUrl(server, { connect_timeout: 120 }), IMPORT_URL: warehouse.url }
    const start = () => startChild(t, join(project, "queue/main.mjs"), [], { env: { ...urls, POSTPONE_MS: "3600000", SHUTDOWN_TIMEOUT: "600000" } })
    const says = (child, text) => waitFor(() => child.stdout.includes(text), { ...LONG, what: () => `${text}: ${child.stdout}${child.stderr}` })
    const { Queue } = createRequire(join(project, "package.json"))("bullmq")
    const queue = new Queue("imports", { connection: { host: server.host, port: server.port } })
    const add = (tenant, id) => queue.add("import", { tenant, id }, { jobId: id })
    const postponed = (job) => waitFor(() => job.isDelayed(), { ...LONG, what: `${job.id} to be postponed` })
    async function running (id) {
        const call = await warehouse.next()
        assert.equal(call.id, id)
        return call
    }

    try {
        const old = await start()
        await add("ada", "a1")
        const first = await running("a1"), second = await add("ada", "a2")
        await postponed(second)
        // The worker has two slots, and the postponed job occupies neither.
        await add("bob", "b1")
        const other = await running("b1")

        process.kill(old.pid, "SIGTERM")
        await says(old, "stopping")
        const fresh = await start()
        await second.promote()
        await postponed(second)
        first.answer(200)
        other.answer(500)
        await old.success(LONG)
        await Promise.all([ says(old, "completed a1"), says(old, "failed b1") ])

        // Both tenants are free again, and a later job overtakes the postponed one.
        for (const [ id, begin ] of [ [ "a3", () => add("ada", "a3") ], [ "b2", () => add("bob", "b2") ], [ "a2", () => second.promote() ] ]) {
            await begin()
            const call = await running(id)
            call.answer(200)
            await says(fresh, `completed ${id}`)
        }
        process.kill(fresh.pid, "SIGTERM")
        await fresh.success(LONG)
        assert.deepEqual(warehouse.calls, [])
    }
    finally {
        await queue.close()
    }
})
