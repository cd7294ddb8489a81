// Lengthens the timeouts of an example's calls. Tests keep such a call waiting while they start processes, which a busy machine does slowly.
import { LockManager } from "ipc-mutex"

const { lock, withLock } = LockManager.prototype

for (const [ method, original ] of Object.entries({ lock, withLock }))
    LockManager.prototype[method] = function (name, options, ...rest) {
        // A health check reports an outage by its timeout. KEPT_TIMEOUT names another lock whose timeout a test awaits.
        const isKept = options?.timeout === undefined || String(name).startsWith("health:") || name === process.env.KEPT_TIMEOUT
        return original.call(this, name, isKept ? options : { ...options, timeout: 600_000 }, ...rest)
    }
