// time limit: 900 s
import { after } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { noLeftovers, etcd } from "../support/servers.mjs"
import { conformance } from "./suite.mjs"
import { PATIENT } from "../support/world.mjs"

// What is left behind may be waited for after the last test.
watchLeaks({ grace: 120_000 })
const server = await etcd(after, { password: true })
/** These have odd numbers. A process that closes while others still read under its common lease leaves that to expire, see common_leases.rs. */
const COMMON_LEASE = /^lease \d*[13579]$/
conformance({
    name: "etcd",
    model: "rpm",
    processes: true,
    url: (id, params) => server.url(id, { ...PATIENT, ...params }),
    async clean (timeout) {
        await noLeftovers(server, { timeout, ignore: COMMON_LEASE })
        await noLeftovers(server, { timeout: 120_000 })
    }
})
