import { randomUUID } from "node:crypto"

const MAX_AGE = 26 * 3_600_000

/** @param {import("ipc-mutex").LockManager} locks */
export function healthOf (locks) {
    /** @param {string} job */
    async function hasSucceeded (job) {
        const time = (await locks.lastRun(job))?.lastSuccess?.getTime()
        return time !== undefined && Date.now() - time < MAX_AGE
    }
    return {
        server: () => locks.withLock(`health:${randomUUID()}`, { timeout: 3000 }, () => true),
        billing: () => hasSucceeded("billing"),
        report: () => hasSucceeded("report")
    }
}

/**
 * @param {import("express").Express} app
 * @param {import("ipc-mutex").LockManager} locks
 */
export function addHealthRoutes (app, locks) {
    for (const [ name, check ] of Object.entries(healthOf(locks)))
        app.get(`/health/${name}`, async (_request, response) => {
            response.sendStatus(await check().catch(console.error) ? 200 : 503)
        })
}
