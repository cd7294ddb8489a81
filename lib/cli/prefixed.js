// @ts-check
"use strict"

// The messages of a manager leave out its prefix, and the commands need it. A command that finds a name unused shows the names that end with it.

const { oneLine } = require("./say.js")
const { inTheWay } = require("./words.js")

const MOST_LINES = 5

/**
 * Lists all locks, which can take seconds. So a command writes its own result first.
 * @param {import("../inspector.js").Inspector} inspector
 * @param {{ hashesNames?: boolean }} target what the URL means
 * @returns {Promise<string>} a line for each held lock or semaphore that has the inspector's name behind a prefix
 */
async function prefixed (inspector, target) {
    const { name: short } = inspector
    // The permissions may cover one lock only.
    const all = target.hashesNames ? [] : await inspector.list().catch(() => [])
    const found = all.filter(({ name, held }) => held.length > 0 && name !== short && name.endsWith(short))
    return found.slice(0, MOST_LINES).map((entry) => {
        const { name, semaphore } = entry, prefix = name.slice(0, name.length - short.length)
        const what = `${semaphore ? "semaphore" : "lock"} "${name}" is ${inTheWay(entry)}`
        return `${oneLine(`but ${what}; if your program has the prefix "${prefix}", give that full name`)}\n`
    }).join("")
}

module.exports = { prefixed }
