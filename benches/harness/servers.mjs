// For a group whose scenarios run on different servers: each starts when the first scenario needs it.
import { startConsul, startEtcd, startPostgres, startRedis } from "../../__test__/support/servers.mjs"

const STARTS = { redis: startRedis, pgsql: startPostgres, etcd: startEtcd, consul: startConsul }
export const TITLES = { redis: "Redis", pgsql: "PostgreSQL", etcd: "etcd", consul: "Consul" }

/** The `start` of such a group. Its target is a function from a key of `TITLES` to that server. */
export async function onDemand () {
    const started = {}
    return {
        target: async (name) => started[name] ??= await STARTS[name](),
        stop: () => Promise.all(Object.values(started).map((server) => server.close()))
    }
}
