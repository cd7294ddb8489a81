// As in calls.mjs, `under(name, fn)` runs a function under a lock.
import { sleep } from "../harness/clock.mjs"

export { manager } from "./records.mjs"

/** One insert and one delete, which is the least that a lock can send. The package cannot wait, so the caller polls. */
export async function mongoLocks ({ url }) {
    const [ { MongoClient }, { LockManager } ] = await Promise.all([ import("mongodb"), import("mongo-locks") ])
    const client = await MongoClient.connect(url), locks = new LockManager(client.db().collection("locks"))
    return {
        async under (name, fn) {
            let lock
            while ((lock = await locks.lock(name)) === null)
                await sleep(10)
            await fn()
            await lock.free()
        },
        close: () => client.close()
    }
}
