// @ts-check
"use strict"

const { EXIT, Exit } = require("./exit.js")
const help = require("./help.js")
const { inspect, operatorCommand } = require("./operator.js")
const { showPrefixed } = require("./prefixed.js")
const { directions } = require("./report.js")
const { oneLine } = require("./say.js")
const { beginningOf, dateOf, inTheWay } = require("./words.js")

/** `ipc-mutex reset <url> [--name <name>]` */
const reset = operatorCommand({ word: "reset", help: help.RESET }, ({ subject, prefix, target, signals, speaker, write }) =>
    inspect({ subject, signals, speaker }, async (inspector, elsewhere) => {
        const lock = await inspector.lock(), name = oneLine(lock.name)
        const mark = await readMark(inspector)
        if (mark === 0) {
            const found = directions([ ...lock.held.length === 0 ? await elsewhere.users() : [], ...await elsewhere.marks() ])
            await write(found === "" ? `job "${name}" has no mark: nothing to reset\n` : `nothing to reset with this URL\n${found}`)
            if (found === "")
                await showPrefixed(inspector, { prefix, target, write, speaker })
        }
        else {
            await inspector.resetMark()
            const was = mark === undefined ? "unreadable" : `${dateOf(mark)}; that period ${beginningOf(mark)}`
            await write(`cleared the mark of job "${name}", which was ${was}\n`)
        }
        if (lock.held.length > 0)
            speaker.say(`the job cannot start while lock "${name}" is ${inTheWay(lock)}`)
        return new Exit(EXIT.OK)
    }))

/**
 * @param {import("../inspector.js").Inspector} inspector
 * @returns {Promise<number | undefined>} undefined for a damaged mark, which is cleared too. Any other cause of ERR_SERVER shows again then
 */
const readMark = (inspector) => inspector.mark().catch((error) => {
    // A database without the table has no marks.
    if (error.condition === "table-missing")
        return 0
    return error.code === "ERR_SERVER" ? undefined : Promise.reject(error)
})

module.exports = { reset }
