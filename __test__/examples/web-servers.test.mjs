// The Express service of docs/operations.md, run whole: under requests, through SIGTERM and through a kill.
import assert from "node:assert/strict"
import { once } from "node:events"
import { readFileSync, symlinkSync, mkdirSync, writeFileSync } from "node:fs"
import { request } from "node:http"
import { connect } from "node:net"
import { dirname, join } from "node:path"
import { text } from "node:stream/consumers"
import { after, test } from "node:test"
import { fileURLToPath } from "node:url"
import { compileFunction } from "node:vm"
import { LockManager } from "../../index.mjs"
import { startChild, waitFor } from "../support/children.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { redis } from "../support/servers.mjs"
import { onUnix } from "../support/systems.mjs"
import { blocks, filesIn, page } from "./blocks.mjs"
import { standardUrl } from "./urls.mjs"

watchLeaks()

const root = fileURLToPath(new URL("../../", import.meta.url)), LONG = { timeout: 120_000 }
const PAGE = readFileSync(join(root, "docs/operations.md"), "utf8")
const [ , PROGRAM ] = /^```js file=server\.mjs\n([^]*?)^```$/m.exec(PAGE)
const server = await redis(after)

/** Starts a copy of the service. Its time limits are longer than the page's, so that no machine is too slow. */
async function startCopy (t, { timeout = 600_000, ttl = 30, edit = (program) => program } = {}) {
    const folder = lockFolder(t), file = join(folder, "server.mjs")
    mkdirSync(join(folder, "node_modules"))
    symlinkSync(root, join(folder, "node_modules/ipc-mutex"), "junction")
    for (const name of [ "express", "ioredis" ])
        symlinkSync(join(root, "node_modules", name), join(folder, "node_modules", name), "junction")
    writeFileSync(file, edit(PROGRAM.replace("15_000", timeout)))
    const env = { REDIS_URL: standardUrl(server, { ttl }), HOST: "127.0.0.1", PORT: "0", SHUTDOWN_TIMEOUT: "600000" }
    const child = await startChild(t, file, [], { env })
    const says = (pattern) => waitFor(() => pattern.exec(child.stdout), { ...LONG, what: () => `${pattern}: ${child.stderr}` })
    const [ , port ] = await says(/listening on .*"port":(\d+)\}\n/)
    return {
        child,
        port,
        async add (cart, item) {
            const call = request({ host: "127.0.0.1", port, method: "POST", path: `/carts/${cart}/items/${item}`, agent: false }).end()
            const [ response ] = await once(call, "response")
            await text(response)
            return response.statusCode
        },
        async beginShutdown () {
            process.kill(child.pid, "SIGTERM")
            await says(/stopping/)
        },
        async endsCleanly () {
            await child.success(LONG)
            assert.equal(child.stderr, "")
        }
    }
}

/** Holds the lock of a cart, as a slow request of another copy would. */
async function holdCart (t, cart) {
    const locks = new LockManager(standardUrl(server), { prefix: "shop:" })
    t.after(() => locks.close())
    const lock = await locks.lock(`cart:${cart}`)
    const isWaiting = async ({ child }) => (await locks.query()).pending.some(({ name, pid }) => name === lock.name && pid === child.pid)
    return { release: () => lock.release(), awaitedBy: (copy) => waitFor(() => isWaiting(copy), { ...LONG, what: "a waiting request" }) }
}

const itemsOf = async (cart) => JSON.parse(await server.admin.command("GET", `cart:${cart}`))

test("a rolling restart answers the requests in flight, and loses no item", onUnix, async (t) => {
    const copies = await Promise.all([ startCopy(t), startCopy(t) ]), answers = []
    const add = (copy) => answers.push(copy.add("rolling", answers.length))
    for (const old of [ ...copies ]) {
        const held = await holdCart(t, "rolling")
        add(old)
        await held.awaitedBy(old)
        await old.beginShutdown()
        copies.splice(0, 1)
        copies.push(await startCopy(t))
        for (let count = 0; count < 10; count++)
            copies.forEach(add)
        await held.release()
        await Promise.all([ old.endsCleanly(), ...answers ])
    }
    assert.deepEqual(await Promise.all(answers), Array(42).fill(200))
    assert.deepEqual((await itemsOf("rolling")).map(Number).sort((a, b) => a - b), [ ...answers.keys() ])
})

test("a request on an open connection is served after SIGTERM, and that connection then ends", onUnix, async (t) => {
    const copy = await startCopy(t), held = await holdCart(t, "kept")
    const socket = connect(copy.port, "127.0.0.1"), answers = text(socket)
    const send = (item) => socket.write(`POST /carts/kept/items/${item} HTTP/1.1\r\nHost: shop\r\nContent-Length: 0\r\n\r\n`)
    send("before")
    await held.awaitedBy(copy)
    await copy.beginShutdown()
    send("after")
    await held.release()
    assert.match(await answers, /200 OK[^]*Connection: keep-alive[^]*200 OK[^]*Connection: close[^]*\["before","after"\]$/)
    await copy.endsCleanly()
})

test("a request whose client has left ends before the database closes", onUnix, async (t) => {
    const copy = await startCopy(t), held = await holdCart(t, "left")
    const socket = connect(copy.port, "127.0.0.1")
    socket.write("POST /carts/left/items/book HTTP/1.1\r\nHost: shop\r\nContent-Length: 0\r\n\r\n")
    await held.awaitedBy(copy)
    socket.destroy()
    await copy.beginShutdown()
    await held.release()
    await copy.endsCleanly()
    assert.deepEqual(await itemsOf("left"), [ "book" ])
})

test("a request waits for the lock of a killed copy, and succeeds", onUnix, async (t) => {
    const [ victim, survivor ] = await Promise.all([ startCopy(t, { ttl: 2 }), startCopy(t) ]), held = await holdCart(t, "killed")
    const unanswered = assert.rejects(victim.add("killed", "never"), { code: "ECONNRESET" })
    await held.awaitedBy(victim)
    const answer = survivor.add("killed", "book")
    await held.awaitedBy(survivor)
    // The victim is first in the queue, so the release passes the lock to a process that never returns it.
    await victim.child.pause()
    await held.release()
    await victim.child.kill("SIGKILL")
    await unanswered
    assert.deepEqual([ await answer, await itemsOf("killed") ], [ 200, [ "book" ] ])
})

test("a request that times out gets 503, and changes nothing", async (t) => {
    const copy = await startCopy(t, { timeout: 100 })
    await holdCart(t, "busy")
    assert.deepEqual([ await copy.add("busy", "book"), await itemsOf("busy") ], [ 503, null ])
})

test("a request whose nested call times out after a write gets 500, and the service still ends cleanly", onUnix, async (t) => {
    const edit = (program) => program.replace("return items", `await locks.withLock("cart:stock", { timeout: 1 }, () => {})`)
    const copy = await startCopy(t, { edit })
    await holdCart(t, "stock")
    assert.deepEqual([ await copy.add("half", "book"), await itemsOf("half") ], [ 500, [ "book" ] ])
    await copy.beginShutdown()
    await copy.child.success(LONG)
})

test("a request whose release fails gets 200, and one whose lock was lost gets 500", async (t) => {
    const edit = (program) => program.replace("return items", `const release = lock.release.bind(lock)
        lock.release = () => release().then(() => Promise.reject(new MutexError(request.params.item, "a fault of the release")))
        return items`)
    const copy = await startCopy(t, { edit })
    assert.deepEqual([ await copy.add("cut", "ERR_CONNECT"), await copy.add("cut", "ERR_LOCK_LOST") ], [ 200, 500 ])
})

test("a program whose timeouts are too long for the default deadline sets another", () => {
    const longest = Number(/default deadline of 25 s suits a `timeout` of up to (\d+) s/.exec(PAGE)[1]) * 1000
    const timeouts = (code) => [ ...code.matchAll(/\b(?:timeout|TIMEOUT|MAX_WAIT)(?::| =) ([\d_]+)/g) ].map(([ , ms ]) => Number(ms.replaceAll("_", "")))
    const programs = filesIn("examples").filter((path) => path.endsWith("/main.mjs")).map((path) => [ path, filesIn(dirname(path)).map(page).join("\n") ])
    const patient = [ [ "server.mjs", PROGRAM ], ...programs ].filter(([ , code ]) => code.includes("onShutdown(") && timeouts(code).some((ms) => ms > longest))
    assert.ok(patient.length > 0)
    for (const [ path, code ] of patient)
        assert.ok(code.includes(`SHUTDOWN_TIMEOUT ||= "35000"`), path)
})

/** A Fastify with the error handler and the route of docs/frameworks.md, whose lock times out at once. */
async function fastifyWith (t, pay) {
    const [ handler, route ] = [ "export function answerBusy", "setErrorHandler" ]
        .map((part) => blocks("docs/frameworks.md", [ "js", "javascript" ]).find(({ code }) => code.includes(part)).code)
    const { answerBusy, begun } = await import(`data:text/javascript,${encodeURIComponent(handler)}`), { default: Fastify } = await import("fastify")
    const app = Fastify(), locks = new LockManager("spm:"), given = { app, locks, answerBusy, begun, pay }
    t.after(() => Promise.all([ app.close(), locks.close() ]))
    compileFunction(route.replace("15_000", "1"), Object.keys(given))(...Object.values(given))
    const post = (url) => app.inject({ method: "POST", url }).then(({ statusCode, headers }) => [ statusCode, headers["retry-after"] ])
    return { app, locks, post }
}

test("the recipe for Fastify answers 503 for a busy lock, and 500 if a nested call times out after a charge", async (t) => {
    const charged = []
    const { locks, post } = await fastifyWith(t, (id) => {
        charged.push(id)
        return locks.withLock(`stock:${id}`, { timeout: 1 }, () => "paid")
    })
    await locks.lock([ "order:busy", "stock:half" ])
    const answers = [ await post("/orders/busy/payment"), await post("/orders/half/payment"), await post("/orders/free/payment") ]
    assert.deepEqual([ answers, charged ], [ [ [ 503, "1" ], [ 500, undefined ], [ 200, undefined ] ], [ "half", "free" ] ])
})

test("the error handler for Fastify also serves a route that does not use begun", async (t) => {
    const { app, locks, post } = await fastifyWith(t)
    app.post("/:name", ({ params }) => locks.withLock(params.name, { timeout: 1 }, () => Promise.reject(new Error("a fault of the route"))))
    await locks.lock("held")
    assert.deepEqual([ await post("/held"), await post("/free") ], [ [ 503, "1" ], [ 500, undefined ] ])
})
