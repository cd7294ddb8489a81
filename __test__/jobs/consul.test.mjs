// time limit: 900 s
import { after } from "node:test"
import { firstRuns, schedules } from "../schedules/suite.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { consul } from "../support/servers.mjs"
import { outages } from "./outages.mjs"
import { runs } from "./runs.mjs"
import { service } from "./service.mjs"
import { sizes } from "./sizes.mjs"
import { worldOf } from "./world.mjs"

watchLeaks()
const world = worldOf(await consul(after))
outages(world)
runs(world)
schedules(world)
firstRuns(world)
service(world)
// More than a manager claims at a time.
sizes(world, 1500)
