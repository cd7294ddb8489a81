import { LockManager } from "ipc-mutex"
import { createServer } from "ipc-mutex/testing"

/** A test server and a manager of it, which are closed with the test. */
export function served (t) {
    const server = createServer(), locks = new LockManager(server.url)
    t.after(() => locks.close().then(() => server.close()))
    return { server, locks }
}
