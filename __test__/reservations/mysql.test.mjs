// time limit: 600 s
import { after } from "node:test"
import { worldOf } from "../jobs/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { mysql } from "../support/servers.mjs"
import { network } from "./network.mjs"
import { suite } from "./suite.mjs"
import { sweeping } from "./sweeping.mjs"

watchLeaks()
suite("mysql", { ...worldOf(await mysql(after, { password: true })), reachesProcesses: true }, [ network, sweeping ])
