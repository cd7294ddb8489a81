// time limit: 900 s
import { after } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { noLeftovers, redisCluster } from "../support/servers.mjs"
import { conformance } from "./suite.mjs"
import { PATIENT } from "../support/world.mjs"

// What is left behind may be waited for after the last test.
watchLeaks({ grace: 120_000 })
const server = await redisCluster(after, { replicas: 0, password: true })
conformance({
    name: "redis cluster",
    model: "rpm",
    processes: true,
    // By default, a server that has just started grants nothing for a whole ttl.
    url: (id, params) => server.url(id, { ...PATIENT, grace: 1, ...params }),
    clean: (timeout) => noLeftovers(server, { timeout })
})
