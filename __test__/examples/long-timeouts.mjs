// Lengthens the timeouts of an example's withLock() calls. Tests keep such a call waiting while they start processes, which a busy machine does slowly.
import { LockManager } from "ipc-mutex"

const { withLock } = LockManager.prototype

LockManager.prototype.withLock = function (name, options, ...rest) {
    return withLock.call(this, name, options.timeout === undefined ? options : { ...options, timeout: 600_000 }, ...rest)
}
