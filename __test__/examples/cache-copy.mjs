// An instance of examples/cache that prints its calls of withLock(), and whose limits outlast a busy machine.
// The message `{ step, action }` makes the next such step fail, or wait for the message "open".
import Redis from "ioredis"
import { LockManager } from "ipc-mutex"

const actions = new Map()
let open

async function reach (step) {
    const action = actions.get(step)
    actions.delete(step)
    if (action === "fail")
        throw new Error(`injected: ${step}`)
    if (action === "wait") {
        process.send("waits")
        await new Promise((resolve) => { open = resolve })
    }
}

process.on("message", (message) => {
    if (message === "open")
        return open()
    actions.set(message.step, message.action)
    process.send("armed")
})

for (const command of [ "get", "set", "del" ]) {
    const original = Redis.prototype[command]
    Redis.prototype[command] = async function (key, ...rest) {
        const step = `${command} ${key.split(":")[0]}`
        await reach(`before ${step}`)
        const result = await original.call(this, key, ...rest)
        await reach(`after ${step}`)
        return result
    }
}

// A small burst then exceeds the limit.
const fromRedis = LockManager.fromRedis.bind(LockManager)
LockManager.fromRedis = (client, options) => fromRedis(client, { ...options, maxPending: 5 })

const { withLock } = LockManager.prototype
LockManager.prototype.withLock = async function (name, options, fn) {
    console.log(`asks for ${name}`)
    await reach("before lock")
    return withLock.call(this, name, { ...options, timeout: 600_000, maxHold: 600_000 }, fn)
}

await import("../../examples/cache/main.mjs")
