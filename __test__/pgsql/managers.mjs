// Managers that behave like those of separate processes.
import { atEnd } from "../support/ending.mjs"
import { Mutex } from "../support/world.mjs"

let count = 0

/** A manager that is closed with the test. Its own `connect_timeout` gives it connections of its own. */
export function manager (t, server, parameters = {}, { port = server.port, ...options } = {}) {
    const locks = new Mutex.LockManager(server.url("", { connect_timeout: 30 + ++count / 1000, ...parameters }, port), options)
    atEnd(t, () => locks.close())
    return locks
}
