// examples/cluster/main.mjs, whose locked work lasts until the file GATE exists.
import { LockManager } from "ipc-mutex"
import { existsSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"

const { withLock } = LockManager.prototype

LockManager.prototype.withLock = function (name, options, work) {
    return withLock.call(this, name, { ...options, timeout: 600_000 }, async (lock) => {
        const result = await work(lock)
        while (!existsSync(process.env.GATE))
            await sleep(10)
        return result
    })
}

await import("../../examples/cluster/main.mjs")
