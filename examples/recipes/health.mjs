import { randomUUID } from "node:crypto"

const MAX_AGE = 30 * 3_600_000

/** @param {import("ipc-mutex").LockManager} locks */
export const healthOf = (locks) => ({
    server: () => locks.withLock(`health:${randomUUID()}`, { timeout: 3000 }, () => true),
    // A job with retry:
    async billing () {
        const period = await locks.lastPeriod("billing")
        return period !== null && Date.now() - period.getTime() < MAX_AGE
    },
    // A job without retry, whose last line calls reportSucceeded():
    report: async () => await locks.reservation("report:ok") !== null,
    reportSucceeded () {
        locks.tryReserve("report:ok", MAX_AGE, { owner: "ok" }).catch(console.error)
    }
})
