// time limit: 600 s
import { after } from "node:test"
import { worldOf } from "../jobs/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { mongodb } from "../support/servers.mjs"
import { network } from "./network.mjs"
import { suite } from "./suite.mjs"
import { sweeping } from "./sweeping.mjs"

watchLeaks()
// A set reads reservations in its own way. The direct connection keeps a client behind its relay.
const server = await mongodb(after, { password: true, nodes: 1 })
suite("mongodb", { ...worldOf(server, { directConnection: true }), reachesProcesses: true }, [ network, sweeping ])
