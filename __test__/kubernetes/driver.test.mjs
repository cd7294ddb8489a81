// time limit: 900 s
import { after, describe, test } from "node:test"
import { checkReadsAfterResets } from "../servers/reset-reads.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { kubernetes } from "../support/servers.mjs"
import { leases } from "./leases.mjs"
import { logins } from "./logins.mjs"
import { renewals } from "./renewals.mjs"
import { throttling } from "./throttling.mjs"
import { traffic } from "./traffic.mjs"

watchLeaks()
const server = await kubernetes(after)
for (const [ subject, declare ] of Object.entries({ logins, leases, traffic }))
    describe(`Kubernetes: ${subject}`, () => declare(server))
describe("Kubernetes: renewals", { concurrency: true }, () => renewals(server))
describe("Kubernetes: throttling", { concurrency: true }, () => throttling(server))
test("Kubernetes: a read survives the reset of an idle connection", (t) => checkReadsAfterResets(t, server))
