// A process with the token recipe and the webhook recipe. It asks the test to perform each awaited step; see recipe-fleet.mjs.
import { LockManager } from "ipc-mutex"
import { tokenGetter } from "../../examples/recipes/token.mjs"
import { oncePerEvent } from "../../examples/recipes/webhook.mjs"
import "./long-timeouts.mjs"
import { timeOut } from "./token-timers.mjs"

const manager = new LockManager(process.argv[2], { maxPending: 5 }), pending = new Map()
let lastId = 0, lastSignal

const step = (step) => (...args) => new Promise((resolve, reject) => {
    pending.set(++lastId, { resolve, reject })
    process.send({ name: "step", id: lastId, step, args })
})

const locks = {
    async withLock (name, options, fn) {
        await step("lock")(options.timeout)
        return manager.withLock(name, options, (lock) => {
            lastSignal = lock.signal
            return fn(lock)
        })
    }
}

const getToken = tokenGetter(locks, "token", { read: step("read"), write: step("write") }, step("refresh"))

const commands = {
    timeOut,
    setTime: (now) => { Date.now = () => now },
    hasLostLock: () => lastSignal.aborted,
    token: async (refused) => (await getToken(refused)).accessToken,
    burst: (refused) => Promise.all(Array.from({ length: 30 }, () => commands.token(structuredClone(refused)))),
    deliver: (id, records) => oncePerEvent(locks, { has: step("has"), add: step("add") }, id, () => step("handle")(id), records).then(() => "handled")
}

process.on("message", async ({ id, command, args, value, error }) => {
    if (command === undefined)
        return error === undefined ? pending.get(id).resolve(value) : pending.get(id).reject(new Error(error))
    process.send({ name: id, value: await Promise.resolve(commands[command](...args)).catch(({ code, message }) => code ?? message) })
})
process.send("ready")
