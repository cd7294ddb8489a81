// @ts-check
"use strict"

// The messages of a manager leave out its prefix, and the commands need it. A command that finds a name unused shows the names that end with it.

const { verdict } = require("./exit.js")
const { stateOf } = require("./marks.js")
const { oneLine } = require("./say.js")
const { inTheWay, reserved } = require("./words.js")

const MOST_LINES = 5
const HINT = "if your program has a prefix, begin the name with it, or give --prefix"

/**
 * Lists all locks and jobs, which can take seconds. So a command writes its own result first.
 * @param {import("../inspector.js").Inspector} inspector
 * @param {{ hashesNames?: boolean }} target what the URL means
 * @param {import("./say.js").Speaker} speaker
 * @returns {Promise<string>} a line for each held lock, semaphore, reservation or job that has the inspector's name behind a prefix
 */
async function prefixed (inspector, target, speaker) {
    const { name: short } = inspector
    /** @param {string} what */
    const without = (what) => (/** @type {any} */ error) => {
        // The permissions may cover one lock only.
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
 * For a command that has found the inspector's name unused. It searches only on a terminal: a script must not scan the server each time.
 * @param {import("../inspector.js").Inspector} inspector
 * @param {Pick<import("./operator.js").Call, "prefix" | "target" | "write" | "speaker">} call
 */
async function showPrefixed (inspector, { prefix, target, write, speaker }) {
    if (prefix !== "")
        return
    const lines = speaker.isTerminal ? await prefixed(inspector, target, speaker) : ""
    // No listing has the names of advisory locks, or of jobs on lpm:.
    if (lines === "")
        speaker.say(HINT)
    else
        await write(lines)
}

module.exports = { showPrefixed }
