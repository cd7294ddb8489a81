// Readers who leave: at once, with messages that overtake each other, and with the session that the others depend on.
import { test } from "node:test"
import assert from "node:assert/strict"
import { once } from "node:events"
import { createServer, request } from "node:http"
import { watchLeaks } from "../support/leaks.mjs"
import { ended, freed, holder } from "../support/contenders.mjs"
import { legacy } from "../support/legacy.mjs"
import { consul, noLeftovers } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { freshId, opened } from "../support/world.mjs"
import { startFront } from "./front.mjs"

watchLeaks()

/** How long a message is held back that nothing overtakes, in milliseconds. */
const LONG = 1000

/** Passes everything on, but holds back the first message that deletes a reader's key, until another one such has been answered. */
async function overtaking (t, server) {
    let release, isFirst = true
    const agent = createServer(async (incoming, answer) => {
        const body = Buffer.concat(await incoming.toArray())
        const leaves = incoming.url.startsWith("/v1/txn") && /"Verb":"delete"/.test(body) && /\/readers\//.test(body)
        const isHeld = leaves && isFirst
        if (isHeld) {
            isFirst = false
            await new Promise((resolve) => {
                release = resolve
                setTimeout(resolve, LONG)
            })
        }
        const { method, url, headers } = incoming
        const [ reply ] = await once(request({ host: server.host, port: server.port, method, path: url, headers }).end(body), "response")
        answer.writeHead(reply.statusCode, reply.headers)
        reply.pipe(answer)
        if (leaves && !isHeld)
            reply.once("end", () => release?.())
    })
    agent.listen(0, "127.0.0.1")
    await once(agent, "listening")
    t.after(() => {
        agent.close()
        agent.closeAllConnections()
    })
    return agent.address().port
}

test("of two readers of a process who leave at once, the one whose message is slower leaves no lock behind", async (t) => {
    const server = await consul(t)
    const id = freshId()
    const mutex = await opened(t, server.url(id, {}, await overtaking(t, server)))
    // Ours would see that nobody reads any more.
    const old = legacy(server)
    const readers = [ await mutex.lock({ shared: true }), await mutex.lock({ shared: true }) ]
    await Promise.all(readers.map((lock) => lock.release()))
    assert.equal(await old.tryAcquire(id), true)
    await old.release(id)
    await old.close()
    await mutex.close()
    await noLeftovers(server, { ignore: /leader$/ })
})

test("a release frees the lock while a leader that was only just elected does not know all that was written", async (t) => {
    const server = await consul(t)
    const id = freshId()
    let isNew = false
    const port = await startFront(t, server, ({ url }, reply) => {
        if (isNew && !url.includes("consistent") && url.startsWith("/v1/kv/"))
            Object.assign(reply, { status: 404, headers: { "X-Consul-Index": "1" }, body: "" })
        else if (isNew && !url.includes("consistent") && reply.status === 409)
            Object.assign(reply, { status: 200, body: "{\"Results\":[],\"Errors\":null}" })
    })
    const [ mutex, other ] = [ await opened(t, server.url(id, {}, port)), await opened(t, server.url(id)) ]
    const before = await other.lock()
    // Whoever has waited looks at the lock before it is released.
    const waiting = mutex.lock()
    await waitFor(async () => (await other.query()).pending.length === 1)
    await before.release()
    const lock = await waiting
    isNew = true
    await lock.release()
    await (await other.lock({ timeout: 5_000 })).release()
})

test("all readers are told at once when the session behind them ends, whoever made it", async (t) => {
    const server = await consul(t)
    // The next renewal would come after 50 s. Each has a longer lease than those before, so the lock comes to its session, and then to another one.
    const children = []
    for (const ttl of [ 100, 110, 120 ])
        children.push(await holder(t, server.url("behind", { ttl, lockdelay: 0.5 }), { shared: true }))
    const keys = async (part) => (await server.admin.keys()).filter(({ key }) => key.includes(part))
    const session = async () => (await keys("/behind/leader"))[0].session
    const before = await session()
    const last = children.pop()
    await freed(last)
    await ended(last)
    assert.notEqual(await session(), before)
    // They look at once, but not sooner than their holds have lasted for half a second.
    for (const { session } of await keys("/behind/readers/"))
        await waitFor(async () => (await keys(`${session}/alive`)).length === 0, { timeout: 30_000 })
    await server.admin.destroy(await session())
    for (const child of children)
        assert.equal((await child.message("aborted", { timeout: 30_000 })).code, "ERR_LOCK_LOST")
    for (const child of children)
        await ended(child)
    // It is free.
    await (await (await opened(t, server.url("behind"))).lock()).release()
})

test("a release that is repeated until its session is found to have ended says that the hold was lost", async (t) => {
    const server = await consul(t, { params: { ttl: 60, connect_timeout: 120 } })
    let isCut = false, cuts = 0
    const port = await startFront(t, server, () => {}, (body, url) => isCut && (body + url).includes("/released/") ? (cuts++, false) : undefined)
    const [ released, witness ] = await Promise.all([ "released", "witness" ].map(async (id) => (await opened(t, server.url(id, {}, port))).lock()))
    isCut = true
    const failed = assert.rejects(released.release(), { code: "ERR_LOCK_LOST" })
    await waitFor(() => cuts > 4, { what: "the release to be repeated" })
    for (const { ID } of await server.admin.sessions())
        await server.admin.destroy(ID)
    await waitFor(() => witness.signal.aborted, { timeout: 60_000, what: "the process to hear of it" })
    isCut = false
    await failed
})
