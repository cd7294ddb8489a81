// Cuts a store's connections between the work of a function and its release.
import assert from "node:assert/strict"
import { startProxy } from "../support/proxy.mjs"
import { LockManager, aborted, fresh, rejection } from "../support/manager/world.mjs"

/**
 * @param {object} t
 * @param {object} server
 * @param {(params: object, port: number) => string} url of a manager
 */
export async function assertFinishedAfterCut (t, server, url = (params, port) => server.url("", params, port)) {
    const proxy = await startProxy(server, t), locks = new LockManager(url({ ttl: 120, connect_timeout: 1 }, proxy.port))
    const cutEndsHolds = server.name === "pgsql", value = { invoice: 7 }
    try {
        let hasRun = false, error
        // A slow machine can miss the short connect_timeout before the grant.
        for (let attempts = 0; !hasRun && attempts < 60; attempts++)
            error = await rejection(locks.withLock(fresh(), async (lock) => {
                hasRun = true
                await proxy.refuse()
                proxy.reset()
                if (cutEndsHolds)
                    await aborted(lock.signal)
                return value
            }))
        assert.deepEqual([ error.code, error.finished ], [ cutEndsHolds ? "ERR_LOCK_LOST" : "ERR_CONNECT", { value } ])
        assert.equal("finished" in await rejection(locks.withLock(fresh(), { timeout: 50 }, assert.fail)), false)
    }
    finally {
        await proxy.pass()
        await locks.close().catch(() => {})
    }
}
