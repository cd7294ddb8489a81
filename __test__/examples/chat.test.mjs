// examples/chat, run whole: two instances, with a stream in flight at SIGTERM.
import assert from "node:assert/strict"
import { test } from "node:test"
import { queued } from "../manager/interrupts.mjs"
import { manager } from "../support/manager/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { redis } from "../support/servers.mjs"
import { onUnix } from "../support/systems.mjs"
import { startService } from "./services.mjs"
import { standardUrl } from "./urls.mjs"

watchLeaks()
// No answer ends by itself.
process.env.WORDS = "Infinity"

test("a new message, the stop button and SIGTERM each end an answer, which is saved", onUnix, async (t) => {
    const url = standardUrl(await redis(t)), locks = manager(t, { url: () => url })
    const [ one, other ] = await Promise.all([ 0, 1 ].map(() => startService(t, "../../examples/chat/main.mjs", url)))
    const say = (copy, text, query = "") => copy.send("POST", `/chats/ada${query}`, { text })
    const history = async () => JSON.parse((await one.send("GET", "/chats/ada")).body)
    /** Resolves at the first word of the answer. */
    const begin = (copy, text) => fetch(`http://127.0.0.1:${/port (\d+)/.exec(copy.child.stdout)[1]}/chats/ada`,
        { method: "POST", headers: { "content-type": "application/json", connection: "close" }, body: JSON.stringify({ text }) })

    const first = await begin(one, "a"), second = await begin(other, "b"), dropped = say(one, "c", "?queue")
    await queued(locks, "chat:ada")
    assert.equal((await one.send("POST", "/chats/ada/stop")).status, 204)
    assert.deepEqual(await dropped, { status: 409, body: "ERR_INTERRUPTED" })
    const texts = [ await first.text(), await second.text() ], third = await begin(other, "d")
    // A message that arrives in the shutdown begins no answer, which would delay the exit.
    const late = await other.begin("POST", "/chats/bob", { text: "e" })
    assert.deepEqual(await other.stop(late), { status: 409, body: "ERR_CLOSED" })
    texts.push(await third.text())

    assert.deepEqual(texts.map((text) => text.split(" ").at(-1)), [ "ERR_INTERRUPTED", "ERR_INTERRUPTED", "ERR_CLOSED" ])
    const [ a, b, d ] = texts.map((text) => `answer: ${text.replace(/ERR_\w+$/, "")}`)
    assert.deepEqual(await history(), [ "message: a", "message: b", a, "message: c", b, "message: d", d ])
    assert.deepEqual(JSON.parse((await one.send("GET", "/chats/bob")).body), [ "message: e" ])
    await one.stop()
})
