// time limit: 900 s
import { describe } from "node:test"
import { firstRuns, schedules } from "../schedules/suite.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { runRules, runStates, runs } from "./runs.mjs"
import { service } from "./service.mjs"
import { sizes } from "./sizes.mjs"

watchLeaks()
const folder = lockFolder(), machine = { url: (id) => `lpm:${id}?dir=${encodeURIComponent(folder)}` }
for (const model of [ "spm", "mpm" ])
    describe(model, () => [ runStates, runRules, schedules, sizes ].forEach((declare) => declare({ url: (id) => `${model}:${id}` })))
describe("mpm by messages", () => runStates({ url: () => "mpm:" }, { IPC_MUTEX_SHARED_TABLE: "off" }))
describe("lpm", () => [ runs, schedules, firstRuns, service, sizes ].forEach((declare) => declare(machine)))
