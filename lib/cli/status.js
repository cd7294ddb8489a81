"use strict"

const { setTimeout: sleep } = require("node:timers/promises")
const args = require("./arguments.js")
const { EXIT, Exit, unwritten, usage, verdict } = require("./exit.js")
const { Signals } = require("./signals.js")
const { lockOf } = require("./exec.js")
const { semaphoreOf } = require("./permits.js")
const { json, table } = require("./report.js")
const help = require("./help.js")

/** How often `--watch` looks, in milliseconds. */
const PERIOD = 1000
const CLEAR_SCREEN = "\x1b[H\x1b[2J"

const OPTIONS = { name: { type: "string" }, semaphore: { type: "boolean" }, json: { type: "boolean" }, watch: { type: "boolean" } }

/** `ipc-mutex status <url> [--name <name>] [--semaphore] [--json] [--watch]` */
const status = {
    name: "ipc-mutex",
    help: help.STATUS,
    read (given, speaker) {
        const { before, command } = args.atDashes(given)
        const { values, positionals } = args.parse(before, OPTIONS)
        return {
            values,
            run: async () => {
                if (command !== undefined)
                    throw usage("status runs no command (see --help)")
                return show(lockOf(values, positionals), values, speaker)
            }
        }
    }
}

async function show ({ url, name }, { json: asJson = false, watch = false, semaphore }, speaker) {
    const Mutex = require("../../index.js")
    const meaning = require("../url.js").inspectUrl(url, name === undefined ? "either" : "namespace")
    const { model, isPgsql } = meaning.target
    if (model === "spm" || model === "mpm")
        throw usage(`${model}: locks are only visible to their own processes: use lpm: or rpm+<server>: instead`)
    const isOne = name !== undefined || "url" in meaning
    // An empty list would say that no lock is held.
    if (isPgsql && !isOne)
        throw usage("PostgreSQL stores no names of locks, so they cannot be listed: give --name")
    const seen = semaphore ? semaphoreOf({ url, name }) : isOne ? new Mutex(url, { name }) : new Mutex.LockManager(url)
    const look = async () => isOne ? [ [ name ?? seen.id, { ...await seen.query(), semaphore } ] ] : byName(await seen.query())
    const render = (locks, as = asJson ? json : table) => locks.map((lock) => as(...lock)).join("") || (asJson ? "" : "no lock is held\n")
    const signals = new Signals()
    const write = writer()
    await signals.orEnd(seen.open())
    if (!watch)
        await write(render(await signals.orEnd(look())))
    else
        await follow(look, render, { asJson, signals, speaker, write })
    await seen.close().catch(() => {})
    return new Exit(EXIT.OK)
}

/** What a LockManager shows, as pairs of an id and what `query()` of its Mutex would show. */
function byName (snapshot) {
    const ofLocks = new Map(), ofSemaphores = new Map()
    for (const list of [ "held", "pending" ])
        for (const { name, semaphore, ...info } of snapshot[list]) {
            const locks = semaphore ? ofSemaphores : ofLocks
            delete info.clientId
            if (!locks.has(name))
                locks.set(name, { held: [], pending: [], semaphore })
            locks.get(name)[list].push(info)
        }
    return [ ...ofLocks, ...ofSemaphores ].sort(([ a ], [ b ]) => a < b ? -1 : 1)
}

/** Shows the locks again and again, until a signal comes: on a terminal all the time, elsewhere when something has changed. */
async function follow (look, render, { asJson, signals, speaker, write }) {
    const screen = process.stdout.isTTY && !asJson
    let before
    for (;;) {
        try {
            const locks = await signals.orEnd(look())
            const state = render(locks, json)
            if (screen || state !== before)
                await write(`${screen ? CLEAR_SCREEN : before === undefined || asJson ? "" : "\n"}${render(locks)}`)
            before = state
        }
        catch (error) {
            if (error instanceof Exit)
                throw error
            // It is worth saying once, and watching on: servers come back.
            const { message } = verdict(error)
            if (before !== message)
                speaker.say(message)
            before = message
        }
        await signals.orEnd(sleep(PERIOD))
    }
}

/** Writes to standard output. What cannot be written ends the program. */
function writer () {
    process.stdout.on("error", () => {})
    return (text) => new Promise((resolve, reject) => process.stdout.write(text, (error) => error ? reject(unwritten(error)) : resolve()))
}

module.exports = { status }
