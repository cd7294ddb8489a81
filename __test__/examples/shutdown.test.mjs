// The programs of examples/shutdown, run whole: on Express and on Fastify, at each signal.
import assert from "node:assert/strict"
import { once } from "node:events"
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs"
import { request } from "node:http"
import { connect } from "node:net"
import { join } from "node:path"
import { test } from "node:test"
import { pathToFileURL } from "node:url"
import { LockManager } from "../../index.mjs"
import { startChild, waitFor } from "../support/children.mjs"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { redis } from "../support/servers.mjs"
import { onUnix } from "../support/systems.mjs"
import { page, root } from "./blocks.mjs"
import { standardUrl } from "./urls.mjs"

watchLeaks()

const LONG = { timeout: 120_000 }, BODY = JSON.stringify({ amount: 1 })
const PROGRAMS = { Express: "main.mjs", Fastify: "fastify.mjs" }
const [ , MAX_PENDING, TIMEOUT ] = /maxPending: (\d+)[^]*?timeout: ([\d_]+)/.exec(page("docs/operations.md")), SURPLUS = 20

/** The URL of `file` in a copy of the example that has the `maxPending` and the `timeout` of docs/operations.md. */
function withPageSettings (t, file, editBank = (code) => code) {
    const folder = lockFolder(t)
    cpSync(join(root, "examples/shutdown"), folder, { recursive: true })
    writeFileSync(join(folder, "bank.mjs"), editBank(page("examples/shutdown/bank.mjs"))
        .replace("LockManager(REDIS_URL", `$&, { maxPending: ${MAX_PENDING} }`).replace("async (lock)", `{ timeout: ${TIMEOUT} }, $&`))
    mkdirSync(join(folder, "node_modules"))
    symlinkSync(root, join(folder, "node_modules/ipc-mutex"))
    for (const name of [ "express", "fastify", "ioredis" ])
        symlinkSync(join(root, "node_modules", name), join(folder, "node_modules", name))
    return pathToFileURL(join(folder, file)).href
}

const head = (account, more = "") =>
    `POST /payments/${account} HTTP/1.1\r\nHost: bank\r\nContent-Type: application/json\r\nContent-Length: ${BODY.length}\r\n${more}\r\n`

/** Starts a program and waits until it leads. The test's own manager holds the account "slow", as a request of another copy would. */
async function startService (t, file, deadline = 600_000, ...flags) {
    // A lock that a process leaves behind outlasts the test.
    const server = await redis(t), url = standardUrl(server, { ttl: 600 }), locks = new LockManager(url)
    atEnd(t, () => locks.close())
    const env = { REDIS_URL: url, PORT: "0", SHUTDOWN_TIMEOUT: String(deadline) }
    const child = await startChild(t, new URL("shutdown-copy.mjs", import.meta.url), [ file, ...flags ], { env })
    const until = (what, check) => waitFor(check, { ...LONG, what: () => `${what}: ${child.stderr}` })
    const [ , port ] = await until("a leader", () => /listening on port (\d+)\nleading\n/.exec(child.stdout))

    /** A client that never closes its connection. */
    async function client (request = "") {
        const socket = connect(port, "127.0.0.1").setEncoding("utf8")
        let received = ""
        socket.on("data", (text) => { received += text }).on("error", ({ code }) => { received += code })
        t.after(() => socket.destroy())
        await once(socket, "connect")
        socket.write(request)
        return {
            socket,
            gets: (pattern) => until(`an answer like ${pattern}`, () => pattern.test(received)),
            isDropped: () => until("the end of a connection", () => socket.closed)
        }
    }

    /** Sends a payment, and waits until it waits for its lock. */
    async function waitingClient () {
        const waiting = await client(head("slow") + BODY)
        await until("a waiting request", async () => (await locks.query()).pending.some(({ pid }) => pid === child.pid))
        return waiting
    }

    /** Resolves with the status of the answer, or with the code of the connection's error. */
    function deposit (account) {
        const headers = { "Content-Type": "application/json" }
        const call = request({ host: "127.0.0.1", port, method: "POST", path: `/deposits/${account}`, headers, agent: false }).end(BODY)
        return once(call, "response").then(([ response ]) => response.resume().statusCode, ({ code }) => code)
    }

    /** Sends more deposits for the held account than may wait, and resolves with their answers once the surplus is refused. */
    async function fillQueue () {
        let refused = 0
        const answers = Array.from({ length: Number(MAX_PENDING) + SURPLUS }, () => deposit("slow").finally(() => refused++))
        await until("refused deposits", () => refused >= SURPLUS)
        return answers
    }

    async function stop (signal) {
        process.kill(child.pid, signal)
        await until("the shutdown", () => child.stdout.includes("stopping"))
    }

    async function endsWith (code) {
        assert.deepEqual(await child.exit(LONG), { code, signal: null }, child.stderr)
        assert.equal(child.stdout.match(/stopping/g).length, 1)
        // An exit at the deadline has only a moment to release, which a busy machine may miss.
        if (code === 0)
            await locks.withLock("auditor", LONG, () => {})
    }

    const stored = (key) => server.admin.command("GET", key)
    return { server, locks, slow: await locks.lock("account:slow"), client, waitingClient, deposit, fillQueue, stop, endsWith, stored }
}

for (const [ framework, file ] of Object.entries(PROGRAMS)) {
    const options = onUnix

    for (const signal of [ "SIGTERM", "SIGINT", "SIGUSR2" ])
        test(`${framework}: ${signal}, sent twice, lets requests and the leader finish, and waits for no idle connection`, options, async (t) => {
            const { slow, client, waitingClient, stop, endsWith, stored } = await startService(t, file)
            const unused = await client(), idle = await client(head("quick") + BODY)
            await idle.gets(/200 OK[^]*Connection: keep-alive[^]*"balance":1/)
            const waiting = await waitingClient(), uploading = await client(head("quick", "Expect: 100-continue\r\n"))
            await uploading.gets(/100 Continue/)

            await stop(signal)
            await Promise.all([ unused.isDropped(), idle.isDropped() ])
            await stop(signal)
            await slow.release()
            await waiting.gets(/200 OK[^]*"balance":1/)
            await waiting.isDropped()
            // This request asks for its lock only now, and another follows on its connection.
            uploading.socket.write(BODY + head("quick") + BODY)
            await uploading.gets(/200 OK[^]*200 OK[^]*Connection: close[^]*"balance"/)

            await endsWith(0)
            assert.deepEqual([ await stored("balance:quick"), await stored("finished-terms") ], [ "3", "1" ])
        })

    test(`${framework}: a request whose client has left ends before the database closes`, options, async (t) => {
        const { slow, waitingClient, stop, endsWith, stored } = await startService(t, file)
        const { socket } = await waitingClient()
        socket.destroy()
        await stop("SIGTERM")
        await waitFor(() => stored("finished-terms"), { ...LONG, what: "the end of the term" })
        await slow.release()
        await endsWith(0)
        assert.equal(await stored("balance:slow"), "1")
    })

    test(`${framework}: work after a response ends before the database closes`, options, async (t) => {
        const { server, client, stop, endsWith, stored } = await startService(t, file, undefined, "slow-database")
        const deposit = await client(head("quick", "Expect: 100-continue\r\n").replace("payments", "deposits"))
        await deposit.gets(/100 Continue/)
        await stop("SIGTERM")
        deposit.socket.write(BODY)
        await deposit.gets(/202 Accepted/)
        // The term ends in locks.shutdown(), which refuses new calls.
        await waitFor(() => stored("finished-terms"), { ...LONG, what: "the end of the term" })
        assert.equal(await stored("balance:quick"), null)
        await server.admin.command("SET", "readable", "1")
        await endsWith(0)
        assert.equal(await stored("balance:quick"), "1")
    })

    // With the page's timeout, a slow machine refuses more deposits, which is as correct.
    for (const moment of [ "before", "after" ])
        test(`${framework}: each accepted deposit is made, if a full queue starts to move ${moment} SIGTERM`, options, async (t) => {
            const { slow, fillQueue, stop, endsWith, stored } = await startService(t, withPageSettings(t, file))
            const answers = await fillQueue()
            if (moment === "after")
                await stop("SIGTERM")
            await slow.release()
            const statuses = await Promise.all(answers), accepted = statuses.filter((status) => status === 202).length
            if (moment === "before")
                await stop("SIGTERM")
            await endsWith(0)
            assert.deepEqual(statuses.filter((status) => status !== 202 && status !== 503), [])
            assert.equal(Number(await stored("balance:slow")), accepted)
        })

    test(`${framework}: no deposit is accepted that still waits at the deadline`, options, async (t) => {
        const { fillQueue, stop, endsWith } = await startService(t, withPageSettings(t, file), 1000)
        const answers = await fillQueue()
        await stop("SIGTERM")
        await endsWith(1)
        assert.deepEqual((await Promise.all(answers)).filter((status) => status !== 503 && status !== "ECONNRESET"), [])
    })

    test(`${framework}: deposits are refused in an outage, and made after it`, options, async (t) => {
        const { server, locks, deposit, stored } = await startService(t, withPageSettings(t, file))
        await locks.close()
        await server.stop()
        assert.deepEqual(await Promise.all(Array.from({ length: 20 }, () => deposit("quick"))), Array(20).fill(503))
        await server.start()
        await waitFor(async () => await deposit("quick") === 202, { ...LONG, what: "an accepted deposit" })
        await waitFor(async () => await stored("balance:quick") === "1", { ...LONG, what: "the deposit" })
    })

    test(`${framework}: a deposit is answered after the payment if the application's own pay() takes no callback`, options, async (t) => {
        const { deposit, stored } = await startService(t, withPageSettings(t, file, (code) => code.replaceAll(/, onLocked|onLocked\?\.\(\)/g, "")))
        assert.deepEqual([ await deposit("quick"), await stored("balance:quick") ], [ 202, "1" ])
    })

    test(`${framework}: a request that hangs ends at the deadline`, options, async (t) => {
        const { waitingClient, stop, endsWith } = await startService(t, file, 1000)
        await waitingClient()
        await stop("SIGTERM")
        await endsWith(1)
    })
}
