// An instance of examples/cache that prints its calls of withLock(), and whose limits outlast a busy machine.
import { LockManager } from "ipc-mutex"

const { withLock } = LockManager.prototype
LockManager.prototype.withLock = function (name, options, fn) {
    console.log(`asks for ${name}`)
    return withLock.call(this, name, { ...options, timeout: 600_000, maxHold: 600_000 }, fn)
}

await import("../../examples/cache/main.mjs")
