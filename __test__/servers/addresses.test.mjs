// A host name with two addresses, one of which accepts connections and says nothing.
import assert from "node:assert/strict"
import { connect, createServer } from "node:net"
import { createRequire } from "node:module"
import { test } from "node:test"
import { opened } from "../support/contenders.mjs"
import { withHosts } from "../support/hosts-file.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { returnPort, takePort } from "../support/ports.mjs"
import { redis, servers } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"

watchLeaks()

const packageFile = JSON.stringify(createRequire(import.meta.url).resolve("../../index.js"))
/** Both are loopback addresses. */
const HOSTS = "127.0.0.1 localhost\n127.0.0.1 two.example\n127.0.0.2 two.example\n"

/** Without a port it takes one that is free at the other address too, which one of the kernel's choice need not be. */
async function listening (t, wanted, host, accept) {
    const port = wanted || await takePort()
    const sockets = new Set()
    const server = createServer((socket) => {
        sockets.add(socket)
        socket.on("error", () => {}) // a client may leave by a reset
        accept(socket)
    })
    await new Promise((resolve, reject) => server.once("error", reject).listen(port, host, resolve))
    t.after(() => new Promise((resolve) => {
        server.close(resolve)
        for (const socket of sockets)
            socket.destroy()
    }))
    if (!wanted)
        t.after(() => returnPort(port))
    return port
}

/** Passes on what comes at `host`, until `silence()`: from then on it says nothing, on old and new connections. */
async function forwarding (t, server, port, host) {
    const links = new Set()
    let isSilent = false
    const at = await listening(t, port, host, (socket) => {
        const onward = connect(server.port, "127.0.0.1")
        onward.on("error", () => socket.destroy())
        socket.on("close", () => onward.destroy())
        onward.on("close", () => socket.destroy())
        links.add(onward)
        if (!isSilent)
            socket.pipe(onward).pipe(socket)
    })
    const silence = () => {
        isSilent = true
        for (const onward of links)
            onward.unpipe()
    }
    return { port: at, links, silence }
}

test("each address of a name has its share of the time, and the one that answered is tried first from then on", async (t) => {
    const server = await redis(t)
    let count = 0
    const port = await listening(t, 0, "127.0.0.1", () => { count++ })
    await forwarding(t, server, port, "127.0.0.2")
    const program = `const { Mutex } = require(${packageFile})
        const mutex = new Mutex(process.env.MUTEX_URL)
        mutex.open().then(() => mutex.lock()).then((lock) => lock.release()).then(() => mutex.lock({ shared: true })).then((lock) => lock.release())
            .then(() => mutex.close()).then(() => "done", (error) => error.message).then(console.log)`
    const url = server.url("foo", { connect_timeout: 6 }, port).replace("127.0.0.1", "two.example")
    const said = await withHosts(t, HOSTS, program, { MUTEX_URL: url })
    if (said === undefined)
        return t.skip("no right to change what a name means")
    assert.equal(said, "done")
    assert.equal(count, 1, "the silent one was tried first, and not again")
})

for (const name of Object.keys(servers))
    test(`${name}: a process goes on at another address when the one in use goes silent`, async (t) => {
        const server = await servers[name](t)
        const first = await forwarding(t, server, 0, "127.0.0.1")
        await forwarding(t, server, first.port, "127.0.0.2")
        const ttl = 10
        const program = `const { Mutex } = require(${packageFile})
            const mutex = new Mutex(process.env.MUTEX_URL)
            mutex.open().then(() => mutex.lock({ shared: true, timeout: 60_000 })).then(async (lock) => {
                await new Promise((resolve) => setTimeout(resolve, ${ttl * 1500}))
                const isLost = lock.signal.aborted
                await lock.release().catch(() => {})
                await mutex.withLock({ timeout: 60_000 }, () => {})
                await mutex.close()
                return isLost ? "lost" : "held"
            }).catch((error) => error.message).then(console.log)`
        const url = server.url("foo", { ttl, connect_timeout: 8 }, first.port).replace("127.0.0.1", "two.example")
        const saying = withHosts(t, HOSTS, program, { MUTEX_URL: url })
        const watcher = await opened(t, server.url("foo"))
        // Where renewals have a connection of their own, it is there.
        const isHeld = async () => (name === "pgsql" || first.links.size > 1) && (await watcher.query()).held.length === 1
        await Promise.race([ saying, waitFor(isHeld, { what: "the holder", timeout: 60_000 }) ])
        first.silence()
        const said = await saying
        if (said === undefined)
            return t.skip("no right to change what a name means")
        // PostgreSQL's locks belong to a connection.
        assert.ok(said === "held" || name === "pgsql" && said === "lost", said)
    })

const answering = (answer) => (socket) => socket.on("data", () => socket.write(answer))
const UNFIT = {
    "answers with errors": answering("HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\n\r\n"),
    "knows no leader": answering("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n\"\""),
    "is a gateway that forbids everything": answering("HTTP/1.1 403 Forbidden\r\ncontent-length: 6\r\n\r\n<html>"),
    "hangs up": (socket) => socket.destroy()
}

for (const [ what, accept ] of Object.entries(UNFIT))
    test(`consul: a process goes on at another address when the one in use ${what}`, async (t) => {
        const server = await servers.consul(t)
        const port = await listening(t, 0, "127.0.0.1", accept)
        await forwarding(t, server, port, "127.0.0.2")
        const url = server.url("foo", { connect_timeout: 30, ttl: 60 }, port).replace("127.0.0.1", "two.example")
        const printed = await withHosts(t, HOSTS, `
            const mutex = new (require(${packageFile}))(${JSON.stringify(url)})
            mutex.open().then(() => mutex.withLock(() => console.log("held"))).then(() => mutex.close())`)
        if (printed === undefined)
            return t.skip("needs a mount namespace")
        assert.equal(printed, "held")
    })

test("consul: a watch that fails at one address goes on at the other one, which has answered calls meanwhile", async (t) => {
    const server = await servers.consul(t)
    const watches = []
    let cutsCalls = false, greet
    const greeted = new Promise((resolve) => { greet = resolve })
    /** Holds back blocking queries. */
    const agent = (name) => (socket) => {
        const onward = connect(server.port, "127.0.0.1").on("error", () => socket.destroy())
        onward.pipe(socket).on("close", () => onward.destroy()).on("data", (data) => {
            if (data.includes("&index="))
                watches.push({ name, text: String(data), pass: () => onward.write(data), cut: () => socket.destroy() })
            else if (name === "first" && cutsCalls)
                socket.destroy()
            else
                onward.write(data)
        })
    }
    const port = await listening(t, 0, "127.0.0.1", agent("first"))
    await listening(t, port, "127.0.0.2", agent("second"))
    const control = await listening(t, 0, "127.0.0.1", greet)
    const url = server.url("foo", { connect_timeout: 60, ttl: 3600 }, port).replace("127.0.0.1", "two.example")
    const ending = withHosts(t, HOSTS, `
        const mutex = new (require(${packageFile}))(${JSON.stringify(url)})
        mutex.open().then(() => mutex.lock()).then(() => {
            const test = require("node:net").connect(${control}, "127.0.0.1").on("close", () => process.exit())
            test.on("data", () => mutex.query().catch(() => mutex.query()).then(() => test.write(".")))
        })`)
    const program = await Promise.race([ ending, greeted ])
    if (program === undefined)
        return t.skip("needs a mount namespace")
    const call = () => new Promise((resolve) => program.once("data", resolve).write("."))
    const watch = (path, index) => waitFor(() => watches.filter(({ text }) => text.includes(path))[index], { timeout: 60_000, what: "a watch" })
    // The test follows the watch of the process's own key. The others stay unanswered.
    await watch("/foo/leader", 0)
    const early = await watch("&recurse", 0)
    cutsCalls = true
    await call()
    // Its answer draws the next watch to the first address again.
    early.pass()
    const late = await watch("&recurse", 1)
    await call()
    late.cut()
    assert.deepEqual([ early.name, late.name, (await watch("&recurse", 2)).name ], [ "first", "first", "second" ])
    program.end()
    await ending
})

for (const [ name, password ] of [ [ "etcd" ], [ "etcd", true ], [ "consul" ] ])
    test(`${name}${password ? " with a user" : ""}: open() passes an address that accepts connections and says nothing`, async (t) => {
        const server = await servers[name](t, { password })
        const port = await listening(t, 0, "127.0.0.1", () => {})
        await forwarding(t, server, port, "127.0.0.2")
        const url = server.url("foo", { connect_timeout: 30, ttl: 40 }, port).replace("127.0.0.1", "two.example")
        const printed = await withHosts(t, HOSTS, `
            const mutex = new (require(${packageFile}))(${JSON.stringify(url)})
            mutex.open().then(() => mutex.withLock(() => console.log("held"))).then(() => mutex.close())`)
        if (printed === undefined)
            return t.skip("needs a mount namespace")
        assert.equal(printed, "held")
    })

test("etcd: a login that succeeds late is kept when the one at the next address fails", async (t) => {
    const server = await servers.etcd(t, { password: true, config: [ "--bcrypt-cost=4" ] })
    const [ first, second ] = [ [], [] ]
    // The first address answers one connection, and only after the process has turned to the second.
    const port = await listening(t, 0, "127.0.0.1", (socket) => first.push(socket) > 1 && socket.destroy())
    await listening(t, port, "127.0.0.2", (socket) => {
        if (second.push(socket) > 1)
            return socket.destroy()
        const onward = connect(server.port, "127.0.0.1").on("error", () => {})
        first[0].on("close", () => onward.destroy()).pipe(onward).pipe(first[0])
        onward.on("data", (data) => /[a-z]{16}\.\d/i.test(data.toString("latin1")) && socket.destroy())
    })
    const url = server.url("foo", { connect_timeout: 28, ttl: 60 }, port).replace("127.0.0.1", "two.example")
    const printed = await withHosts(t, HOSTS, `
        const mutex = new (require(${packageFile}))(${JSON.stringify(url)})
        mutex.open().then(() => mutex.close()).then(() => console.log("opened"))`)
    if (printed === undefined)
        return t.skip("needs a mount namespace")
    assert.equal(printed, "opened")
})

test("pgsql: open() passes an address that accepts connections and closes them", async (t) => {
    const server = await servers.pgsql(t)
    const port = await listening(t, 0, "127.0.0.1", (socket) => socket.destroy())
    await forwarding(t, server, port, "127.0.0.2")
    const url = server.url("foo", { connect_timeout: 60 }, port).replace("127.0.0.1", "two.example")
    const printed = await withHosts(t, HOSTS, `
        const mutex = new (require(${packageFile}))(${JSON.stringify(url)})
        mutex.open().then(() => mutex.close()).then(() => console.log("opened"))`)
    if (printed === undefined)
        return t.skip("needs a mount namespace")
    assert.equal(printed, "opened")
})

test("pgsql: a process does not keep returning to an address that leads to a replica", async (t) => {
    const [ primary, replica ] = await Promise.all([ servers.pgsql(t), servers.pgsql(t, { standby: true }) ])
    // The primary lets the process in at the first address, and then moves to the second.
    const first = { port: primary.port }
    const { port, links } = await forwarding(t, first, 0, "127.0.0.1")
    await forwarding(t, primary, port, "127.0.0.2")
    const move = await listening(t, 0, "127.0.0.1", (socket) => {
        first.port = replica.port
        links.forEach((link) => link.destroy())
        socket.end()
    })
    const url = primary.url("foo", { connect_timeout: 30, ttl: 60 }, port).replace("127.0.0.1", "two.example")
    const printed = await withHosts(t, HOSTS, `
        const mutex = new (require(${packageFile}))(${JSON.stringify(url)})
        mutex.open().then(async () => {
            await require("node:events").once(require("node:net").connect(${move}, "127.0.0.1").resume(), "close")
            await mutex.withLock({ timeout: 60_000 }, () => console.log("held"))
            await mutex.close()
        })`)
    if (printed === undefined)
        return t.skip("needs a mount namespace")
    assert.equal(printed, "held")
})
