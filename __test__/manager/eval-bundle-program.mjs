// The program that eval-bundle.test.mjs bundles. Prints, as JSON, how the nested call of each holder ends.
import { EventEmitter, once } from "node:events"
import { setImmediate as turn } from "node:timers/promises"
import { LockManager } from "../../index.mjs"

const locks = new LockManager("spm:", { detectDeadlocks: true }), server = new EventEmitter()
let nested
const add = async () => locks.withLock("cart", () => "added")
const start = () => nested = add()
/** The detector cannot see this reply coming, like one on an open connection. */
const query = () => new Promise((resolve) => server.once("reply", resolve))
/** It has the name of a built-in function, whose promise only its arguments settle. */
const race = async () => { await once(server, "reply") }

const HOLDERS = {
    deadlocked: {
        "returns the call": async () => start(),
        "awaits a helper that returns it": async () => { await start() },
        "awaits it after other work": async () => { await turn(); await start() },
        "returns it from then()": () => turn().then(start),
        "returns it under another lock": async () => locks.withLock("user", () => start())
    },
    correct: {
        "starts a task, and then a query": async () => { start(); await query() },
        "starts a query, and then a task": async () => { const reply = query(); start(); await reply },
        "returns a query beside a task": async () => { const reply = query(); start(); return reply },
        "races a task against a query": () => Promise.race([ query(), start() ]),
        "races them in a thenable": async () => { const task = start(); return { then (resolve) { task.then(resolve); query().then(resolve) } } },
        "awaits a function called race beside a task": async () => { start(); await race() }
    }
}

/** The detector judges in the turn of the event loop after a step, and no holder takes more than a few turns. */
async function judged () {
    for (let count = 0; count < 20; count++)
        await turn()
}

async function outcomeOf (holder) {
    const held = locks.withLock("cart", holder).catch(() => {})
    await judged()
    server.emit("reply")
    const outcome = await Promise.race([ nested.catch(({ code }) => code), judged().then(() => "still waiting") ])
    // A missed deadlock must not block the next holder.
    await locks.withLock("cart", { steal: true }, () => {})
    await held
    return outcome
}

await locks.open()
const outcomes = { deadlocked: {}, correct: {} }
for (const [ kind, holders ] of Object.entries(HOLDERS))
    for (const [ title, holder ] of Object.entries(holders))
        outcomes[kind][title] = await outcomeOf(holder)
await locks.close()
console.log(JSON.stringify(outcomes))
