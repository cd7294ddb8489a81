// @ts-check
"use strict"

// Helps an operator who has left out a manager's `prefix`. The manager's messages show names without the prefix, but the commands need the full name.
// So a command that finds a name unused shows the names in use that end with it.

const { verdict } = require("./exit.js")
const { stateOf } = require("./marks.js")
const { oneLine } = require("./say.js")
const { inTheWay, reserved } = require("./words.js")

const MOST_LINES = 5
const HINT = "if your program has a prefix, begin the name with it, or give --prefix"

/**
 * Searches by listing all locks, reservations and jobs. That can take seconds, so a command writes its own result before it calls this.
 * @param {import("../inspector.js").Inspector} inspector
 * @param {{ hashesNames?: boolean }} target what the URL means
 * @param {import("./say.js").Speaker} speaker
 * @returns {Promise<string>} a line for each held lock, semaphore, reservation or job whose name is some prefix followed by the inspector's name
 */
async function prefixed (inspector, target, speaker) {
    const { name: short } = inspector
    /** @param {string} what */
    const without = (what) => (/** @type {any} */ error) => {
        // ERR_AUTH is not reported, because the operator's permissions may cover one lock only, and no listing.
        if (error.code !== "ERR_AUTH")
            speaker.say(`cannot search the ${what} for a prefix: ${verdict(error).message}`)
        return []
    }
    const [ locks, reservations, jobs ] = await Promise.all([
        target.hashesNames ? [] : inspector.list().catch(without("locks")),
        inspector.reservations().catch(without("reservations")),
        inspector.jobs().catch(without("jobs"))
    ])
    const all = [
        ...locks.filter(({ held }) => held.length > 0)
            .map((entry) => ({ ...entry, kind: entry.semaphore ? "semaphore " : "lock ", use: `is ${inTheWay(entry)}` })),
        ...reservations.map(({ name, state }) => ({ name, kind: "", use: `is ${reserved(state)}` })),
        ...jobs.flatMap(({ name, mark }) => name === undefined ? [] : [ { name, kind: "job ", use: stateOf({ mark }) } ])
    ]
    return all.filter(({ name }) => name !== short && name.endsWith(short)).slice(0, MOST_LINES).map(({ name, kind, use }) => {
        const prefix = name.slice(0, name.length - short.length), what = `${kind}"${name}" ${use}`
        return `${oneLine(`but ${what}; if your program has the prefix "${prefix}", give that full name`)}\n`
    }).join("")
}

/**
 * Shows similar names or a hint, after a command has found the inspector's name unused.
 * It searches only on a terminal, because a script must not scan the server at each call.
 * @param {import("../inspector.js").Inspector} inspector
 * @param {Pick<import("./operator.js").Call, "prefix" | "target" | "write" | "speaker">} call
 */
async function showPrefixed (inspector, { prefix, target, write, speaker }) {
    if (prefix !== "")
        return
    const lines = speaker.isTerminal ? await prefixed(inspector, target, speaker) : ""
    // An empty result does not rule out a prefix, because listings lack the names of advisory locks, and of jobs on lpm:. So the hint is still given.
    if (lines === "")
        speaker.say(HINT)
    else
        await write(lines)
}

module.exports = { showPrefixed }
