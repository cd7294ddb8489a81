// The ways to call withLock(). Each row is a way, and so is each pair of rows. A new option adds a row to OPTIONS, and a law to effects.mjs.
import { LockManager } from "ipc-mutex"
import { behindFirstName, behindRunner, behindSibling } from "./stages.mjs"

/** In milliseconds. No law lasts so long, on either clock. */
export const LONG = 600_000

/**
 * @typedef {object} Row
 * @property {object} [options] of the call
 * @property {object} [ofManager] the options of the manager
 * @property {Function} [Manager] a subclass
 * @property {"names" | "semaphore"} [target] what the call locks, if not one name
 * @property {boolean} [isEarly] whether the manager has yet to open
 * @property {string[]} [refuses] the rows that this one cannot be combined with. It suffices that one of two rows names the other
 * @property {boolean} [neverWaits] whether the call does not queue behind a holder
 * @property {Function} [stage] makes the call wait elsewhere before it queues: see stages.mjs
 * @property {"all" | "timeout"} [misses] the deadlocks that `detectDeadlocks` does not find: all, or those of a call with the manager's timeout
 */

/** @type {Record<string, Row>} */
export const OPTIONS = {
    timeout:       { options: { timeout: LONG }, misses: "all" },
    signal:        { options: { signal: new AbortController().signal } },
    shared:        { options: { shared: true } },
    steal:         { options: { steal: true }, neverWaits: true, refuses: [ "shared" ] },
    token:         { options: { token: false } },
    maxHold:       { options: { maxHold: LONG } },
    label:         { options: { label: "import" } },
    interrupt:     { options: { interrupt: true }, refuses: [ "shared", "steal", "several names" ] },
    interruptible: { options: { interruptible: true }, refuses: [ "shared", "steal", "several names" ] },
    rejectOnLoss:  { options: { rejectOnLoss: true } },
    coalesce:      { options: { coalesce: true }, stage: behindRunner, refuses: [ "shared", "steal", "interrupt", "interruptible", "several names" ] },
    ifAvailable:   { options: { ifAvailable: true }, neverWaits: true, refuses: [ "timeout", "signal", "steal", "interrupt", "coalesce" ] },
    weight:        { options: { weight: 2 }, target: "semaphore", misses: "all", refuses: [ "shared", "steal", "interrupt", "interruptible", "coalesce" ] }
}

class Subclass extends LockManager {
    lock (name, options) { return super.lock(name, options) }
    tryLock (name, options) { return super.tryLock(name, options) }
}

class AsyncSubclass extends LockManager {
    async lock (name, options) { return await super.lock(name, options) }
    async tryLock (name, options) { return await super.tryLock(name, options) }
}

/** @type {Record<string, Row>} what else changes the way of a call */
const FORMS = {
    "several names":       { target: "names", stage: behindFirstName, misses: "timeout" },
    semaphore:             { target: "semaphore", misses: "all", refuses: OPTIONS.weight.refuses },
    "an unopened manager": { isEarly: true, misses: "all" },
    reentrant:             { ofManager: { reentrant: true }, stage: behindSibling },
    "a subclass":          { Manager: Subclass },
    "an async subclass":   { Manager: AsyncSubclass, misses: "all" }
}

const ROWS = { ...OPTIONS, ...FORMS }

/** Combines the rows with these titles. */
export function wayOf (...titles) {
    const rows = titles.map((title) => ROWS[title]), all = (key) => rows.flatMap((row) => row[key] ?? [])
    return {
        title: titles.join(" and ") || "no options",
        has: (title) => titles.includes(title),
        options: Object.assign({}, ...all("options")),
        ofManager: Object.assign({}, ...all("ofManager")),
        Manager: all("Manager")[0] ?? LockManager,
        isSubclass: all("Manager").length > 0,
        target: all("target")[0],
        isEarly: all("isEarly").includes(true),
        waits: !all("neverWaits").includes(true),
        stages: all("stage"),
        misses: all("misses"),
        isRefused: all("refuses").some((title) => titles.includes(title))
    }
}

/** A call has one target and one manager. */
const canMeet = (one, other) => ![ "target", "Manager" ].some((key) => key in ROWS[one] && key in ROWS[other])

const TITLES = Object.keys(ROWS)

export const SINGLES = [ wayOf(), ...TITLES.map((title) => wayOf(title)) ]
export const PAIRS = TITLES.flatMap((one, at) => TITLES.slice(at + 1).filter((other) => canMeet(one, other)).map((other) => wayOf(one, other)))
