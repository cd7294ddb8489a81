// ONE suite for every model: what a user may rely on, whatever the URL says.
import { after, describe, test } from "node:test"
import { runtime } from "../support/runtime.mjs"
import { contract } from "./contract.mjs"
import { early } from "./early.mjs"
import { handles } from "./handles.mjs"
import { cancel } from "./cancel.mjs"
import { signals } from "./signals.mjs"
import { closing } from "./closing.mjs"
import { shared } from "./shared.mjs"
import { tokens } from "./tokens.mjs"
import { query } from "./query.mjs"
import { events } from "./events.mjs"
import { listeners } from "./listeners.mjs"
import { deadlocks } from "./deadlocks.mjs"
import { loss } from "./loss.mjs"
import { lifecycle } from "./lifecycle.mjs"
import { contention, exclusion } from "./contention.mjs"
import { permits, permitsUnderStress } from "./permits.mjs"
import { prefix } from "./prefix.mjs"
import { extend } from "./extend.mjs"
import { looking } from "./looking.mjs"
import { maxHold } from "./max-hold.mjs"
import { patience } from "../support/world.mjs"

const SUBJECTS = {
    contract, early, handles, cancel, signals, closing, shared, tokens, query, events, loss, lifecycle,
    exclusion, contention, permits, permitsUnderStress, prefix, maxHold, extend, looking
}
/** No server can change these. */
const REFERENCE_SUBJECTS = { listeners, deadlocks }
const SHORT_PART = [ "tokens", "loss", "exclusion", "permits" ]

/** The runner sets the variable to "short" or "rest" for a file that its two runs share. */
function isSelected (subject) {
    const part = process.env.IPC_MUTEX_TEST_PART
    return !part || SHORT_PART.includes(subject) === (part === "short")
}

/**
 * Declares the tests of every subject for one model.
 * @param {import("../support/world.mjs").World} world
 */
export function conformance (world) {
    const clean = () => world.clean?.(patience())
    // A model without a server has a fast path of its own, which a listener must turn off.
    const subjects = { ...SUBJECTS, ...world.model !== "rpm" && { listeners }, ...world.isReference && REFERENCE_SUBJECTS }
    for (const [ subject, declare ] of Object.entries(subjects).filter(([ name ]) => isSelected(name)))
        // Inside describe(), Deno never runs what t.after() is given.
        if (runtime === "deno") {
            declare(world)
            test(`${world.name}: ${subject} leaves nothing behind`, clean)
        }
        else
            describe(`${world.name}: ${subject}`, () => {
                declare(world)
                after(clean)
            })
}
