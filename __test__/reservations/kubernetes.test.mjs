// time limit: 600 s
import { after } from "node:test"
import { worldOf } from "../jobs/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { kubernetes } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { recoversWhenFull } from "./full.mjs"
import { network } from "./network.mjs"
import { givenUpRequest } from "./packets.mjs"
import { suite } from "./suite.mjs"
import { sweeping } from "./sweeping.mjs"

watchLeaks()
const server = await kubernetes(after)
suite("kubernetes", { ...worldOf(server), reachesProcesses: true, abandoned: 150 }, [ network, sweeping ])
givenUpRequest("kubernetes", kubernetes)

recoversWhenFull("a quota of Leases", async () => {
    const { admin } = server, namespace = "small", password = await admin.namespace(namespace), quotas = `/api/v1/namespaces/${namespace}/resourcequotas`
    const LEASES = "count/leases.coordination.k8s.io", LIMIT = 10, hard = { [LEASES]: String(LIMIT) }
    const create = () => admin.call("POST", `${admin.path("", namespace)}?dryRun=All`, { metadata: { name: "other-program" } })
    // The server has no controllers, so this counts the Leases for it. The admission sees the count a little later.
    const recount = async (used) => {
        const status = { hard, used: { [LEASES]: String(used) } }
        await admin.call("PATCH", `${quotas}/leases/status`, { status }, { "content-type": "application/merge-patch+json" })
        await waitFor(() => create().then(() => used < LIMIT, ({ message }) => used >= LIMIT && message.includes("exceeded quota")), { what: "the count" })
    }
    await admin.call("POST", quotas, { metadata: { name: "leases" }, spec: { hard } })
    await recount(LIMIT)
    await recount(0)
    const write = async () => {
        await recount((await admin.leases("", namespace)).length)
        await create()
    }
    return { url: worldOf(server, { namespace }).url("", {}, { password }), write }
}, { lock: "ERR_SERVER", reservation: "ERR_SERVER", interrupt: "ERR_SERVER", job: "ERR_SERVER" })
