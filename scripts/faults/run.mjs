// Plants each known fault in a copy of the project, and runs the tests that must catch it:
//   npm run test:faults [-- --only <text>]     the faults whose name contains the text; may be repeated
// A fault is caught if each of its tests fails with it, and passes without it. A hang is no failure. The exit code is 1 unless all are caught.
import { join } from "node:path"
import { parseArgs } from "node:util"
import { root } from "../cargo.mjs"
import { COPY, borrowAddon, build, replace, update } from "./copy.mjs"
import { IN_JAVASCRIPT, IN_RUST, SWITCH, planted, plantedInRust } from "./list.mjs"
import { tryInNode, tryInRust } from "./trial.mjs"

const { values: { only = [ "" ] } } = parseArgs({ options: { only: { type: "string", multiple: true } } })
const chosen = [ ...IN_RUST, ...IN_JAVASCRIPT ].filter(({ name }) => only.some((text) => name.includes(text)))

/** The tests get the seeds and settings of an ordinary run, and the addon of the copy. */
const ENV = {
    ...process.env, IPC_MUTEX_TEST_SEED: "1", PROPTEST_RNG_SEED: "1", TZ: "UTC", PGPASSFILE: join(root, "no-password-file"),
    IPC_MUTEX_NATIVE: undefined, NODE_EXTRA_CA_CERTS: undefined, FORCE_COLOR: undefined
}

const isRust = (file) => file.endsWith(".rs")
const crateOf = (file) => file.split("/", 2).join("/")

/** @type {Map<string, string>} */
let unitTests

/** @param {string} [switchedOn] the name of a fault of the Rust code */
function tryTest ([ file, title ], switchedOn) {
    const env = { ...ENV, [SWITCH]: switchedOn }
    return isRust(file) ? tryInRust(unitTests.get(crateOf(file)), title, { cwd: join(COPY, crateOf(file)), env }) : tryInNode(file, title, { cwd: COPY, env })
}

async function tryWith (fault, test) {
    if (IN_RUST.includes(fault))
        return await tryTest(test, fault.name)
    const restoration = replace(planted([ fault ], COPY))
    return await tryTest(test).finally(() => restoration.dispose())
}

const controls = new Map()
const tryWithout = (test) => controls.getOrInsertComputed(test.join(), () => tryTest(test))

/** @returns {Promise<{ isCaught: boolean, text: string }>} */
async function judge (fault, test) {
    const verdict = (isCaught, what, { detail = "" }) => ({ isCaught, text: `${test[0]} ${what}${detail && `: ${detail}`}` })
    const broken = await tryWith(fault, test)
    if (broken.outcome !== "fails")
        return verdict(false, broken.outcome, broken)
    const control = await tryWithout(test)
    return control.outcome === "passes" ? verdict(true, "fails", broken) : verdict(false, `${control.outcome} without the fault`, control)
}

const secondsSince = (start) => Math.round((performance.now() - start) / 1000)

if (chosen.length === 0) {
    console.error(`no fault has "${only.join("\" or \"")}" in its name; see scripts/faults/`)
    process.exit(1)
}
// An exit ends the running test, which a signal alone would not.
for (const [ signal, code ] of [ [ "SIGINT", 130 ], [ "SIGTERM", 143 ] ])
    process.once(signal, () => process.exit(code))

update(plantedInRust())
if (chosen.some((fault) => IN_RUST.includes(fault)))
    unitTests = build([ ...new Set(chosen.flatMap(({ tests }) => tests.map(([ file ]) => file)).filter(isRust).map(crateOf)) ])
else
    borrowAddon()
console.log(`the copy is ready after ${secondsSince(0)} s`)

let missed = 0
for (const fault of chosen) {
    const begun = performance.now(), verdicts = []
    for (const test of fault.tests)
        verdicts.push(await judge(fault, test))
    const isCaught = verdicts.every((verdict) => verdict.isCaught)
    missed += isCaught ? 0 : 1
    console.log(`${isCaught ? "caught" : "MISSED"}  ${fault.name} (${secondsSince(begun)} s)`)
    for (const { text } of verdicts)
        console.log((isCaught ? text.slice(0, 240) : text).replace(/^/gm, "        "))
}
console.log(`\n${chosen.length - missed} caught, ${missed} missed, in ${secondsSince(0)} s`)
process.exitCode = missed > 0 ? 1 : 0
