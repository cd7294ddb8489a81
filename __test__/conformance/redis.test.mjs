// time limit: 900 s
import { after } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { noLeftovers, redis } from "../support/servers.mjs"
import { conformance } from "./suite.mjs"
import { PATIENT } from "../support/world.mjs"

// What is left behind may be waited for after the last test.
watchLeaks({ grace: 120_000 })
const server = await redis(after, { password: true })
conformance({
    name: "redis",
    model: "rpm",
    isReference: true,
    processes: true,
    url: (id, params) => server.url(id, { ...PATIENT, ...params }),
    // a lock's counter of fencing tokens outlives its holds, and expires by itself
    clean: (timeout) => noLeftovers(server, { timeout, ignore: /:token$/ })
})
