import { after, test } from "node:test"
import assert from "node:assert/strict"
import { createServer } from "ipc-mutex/testing"
import { permits } from "../conformance/permits.mjs"
import { served } from "./served.mjs"

const common = createServer()
after(() => common.close())
permits({ name: "test server", model: "rpm", isolated: true, url: (id) => common.url + id })

test("lose() ends the holds of a semaphore", async (t) => {
    const { server, locks } = served(t), semaphore = locks.semaphore("uploads", { permits: 2 })
    const holds = [ await semaphore.lock(), await semaphore.lock() ], next = semaphore.lock()
    await server.lose("uploads")
    assert.deepEqual(holds.map(({ signal }) => signal.reason.code), [ "ERR_LOCK_LOST", "ERR_LOCK_LOST" ])
    assert.equal((await next).signal.aborted, false)
})
