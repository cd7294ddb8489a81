// time limit: 600 s
import { after } from "node:test"
import { runs } from "../jobs/runs.mjs"
import { sizes } from "../jobs/sizes.mjs"
import { worldOf } from "../jobs/world.mjs"
import { firstRuns, schedules } from "../schedules/suite.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { kubernetes } from "../support/servers.mjs"
import { suite, urlOf } from "./suite.mjs"

watchLeaks()
const server = await kubernetes(after)
suite("kubernetes", urlOf(server))
runs(worldOf(server))
schedules(worldOf(server))
firstRuns(worldOf(server))
sizes(worldOf(server), 100)
