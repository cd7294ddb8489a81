// Waits for the end of the work that a new client of Redis does in the background.
import assert from "node:assert/strict"
import { waitFor } from "./waiting.mjs"
import { ways } from "./ways.mjs"

/** The first call of a burst goes alone, so two calls never share a script. */
const FEWEST_THAT_SHARE = 3

/** A script's SELECT does not outlast the script, so other users of the admin's connection stay in their database. */
const GET_IN_DATABASE = "redis.call('SELECT', ARGV[1]) return redis.call('GET', KEYS[1])"

/**
 * Takes and releases free locks until a new client of a single Redis server has settled:
 *
 * | work                                  | the state that shows its end                 |
 * |---------------------------------------|----------------------------------------------|
 * | the role check and the grace period   | a grant                                      |
 * | the login for renewals                | the server lists that connection by its name |
 * | the express lane's login              | all calls of a round go by the lane          |
 * | the probe, with three `names` or more | two grants have one token                    |
 *
 * A failed call rejects with its own error, and is not repeated. With a grace period, the role check recurs each second, also afterwards.
 *
 * @param {object} server of `redis()`
 * @param {string} url the client's. It names the database, and `max_hold` rules out the lane
 * @param {object} client an open `Mutex`, or a `LockManager` without a prefix
 * @param {string[]} [names] the locks that a manager takes at once
 */
export async function settled (server, url, client, names) {
    const params = new URL(url).searchParams, mayProbe = names?.length >= FEWEST_THAT_SHARE
    let awaited, failure

    async function findUnfinished () {
        const from = ways.length
        const held = await Promise.all(names?.map((name) => client.lock(name)) ?? [ client.lock() ])
        const holder = await server.admin.command("EVAL", GET_IN_DATABASE, 1, `${held[0].name}/lock.IPC-Mutex-rpm`, params.get("db") ?? 0)
        await Promise.all(held.map((lock) => lock.release()))
        if (!params.has("max_hold") && ways.slice(from).some((way) => way !== "lane"))
            return "the express lane"
        // Only a connection that has passed its probe shares a script call, which gives its locks one token.
        if (mayProbe && new Set(held.map(({ token }) => token)).size === held.length)
            return "the probe"
        return await hasRenewalConnection(server, holder) ? undefined : "the connection for renewals"
    }

    // waitFor() would repeat a round that throws.
    await waitFor(async () => {
        awaited = await findUnfinished().catch((error) => { failure = error })
        return awaited === undefined
    }, { what: () => `a new client to settle: ${awaited}`, every: 5, timeout: 60_000 })
    if (failure !== undefined)
        throw failure

    // The calls before the lane's login may have begun a probe on the runtime's connection too. That connection answers in order,
    // so each query there comes after one of the probe's two exchanges.
    if (mayProbe) {
        await client.isLocked(names[0])
        await client.isLocked(names[0])
    }
}

/** `holder` is the value of a lock's key. Its owner begins with the id of the client, which also names that client's connections. */
async function hasRenewalConnection ({ admin }, holder) {
    const [ id ] = /[0-9a-f]{32}(?=-)/.exec(holder) ?? assert.fail(`no client's id in the lock's value ${holder}`)
    // The other one is for calls. The lane's has a colon after the id.
    return (await admin.clients()).filter(({ name }) => name.startsWith(`ipc-mutex:${id}-`)).length >= 2
}
