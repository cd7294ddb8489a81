// Redis over TLS, with the express lane switched off: everything goes by the addon's own connections.
// time limit: 900 s
import { after } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { noLeftovers, redis } from "../support/servers.mjs"

// Read when the package is loaded.
process.env.IPC_MUTEX_LANE = "off"
const { conformance } = await import("./suite.mjs")
const { PATIENT } = await import("../support/world.mjs")

// What is left behind may be waited for after the last test.
watchLeaks({ grace: 120_000 })
const server = await redis(after, { password: true, tls: true })
conformance({
    name: "redis over TLS",
    model: "rpm",
    processes: true,
    url: (id, params) => server.url(id, { ...PATIENT, ...params }),
    clean: (timeout) => noLeftovers(server, { timeout, ignore: /:token$/ })
})
