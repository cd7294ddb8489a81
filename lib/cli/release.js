// @ts-check
"use strict"

/* The command `release`, with which an operator ends the holds of a lock, or a reservation. It ends holds by stealing the lock and releasing it. */

const { EXIT, Exit, usage } = require("./exit.js")
const help = require("./help.js")
const { inspect, operatorCommand } = require("./operator.js")
const { showPrefixed } = require("./prefixed.js")
const { directions } = require("./report.js")
const { oneLine } = require("./say.js")
const { inTheWay, reserved } = require("./words.js")

/** The timeout of the steal is twice the URL's `ttl` plus this many milliseconds. Without a timeout, it would wait forever for a server that is gone. */
const STEAL_MARGIN = 60_000

const OPTIONS = { pid: { type: "string" }, host: { type: "string" }, reservation: { type: "boolean" }, owner: { type: "string" } }

/** @typedef {{ pid: number, host?: string, isAdvisory: boolean }} Suspect the process that is to lose the lock */

/** `ipc-mutex release <url> [--name <name>] [--pid <n> [--host <name>] | --reservation [--owner <text>]]` */
const release = operatorCommand({ word: "release", help: help.RELEASE, options: OPTIONS }, ({ subject, prefix, target, values, signals, speaker, write }) => {
    const suspect = suspectOf(values, target)
    if (values.reservation ? suspect !== undefined : values.owner !== undefined)
        throw usage(values.reservation ? "a reservation has no process: give --owner instead of --pid" : "--owner needs --reservation")
    return inspect({ subject, signals, speaker }, async (inspector, elsewhere) => {
        if (values.reservation)
            return await endReservation(inspector, values.owner, { prefix, target, write, speaker })
        const lock = await inspector.lock(), name = oneLine(lock.name)
        const ended = lock.held.length === 0 ? undefined : await endHolds(subject, name, suspect, 2 * (target.ttl ?? 0) + STEAL_MARGIN)
        if (ended !== undefined) {
            await write(`released lock "${name}", which was ${oneLine(inTheWay(ended))}\n`)
            return new Exit(EXIT.OK)
        }
        // A failure to read the semaphore or the reservation is ignored, because the operator's permissions may cover the lock only.
        const semaphore = await inspector.semaphore().catch(() => ({ held: [] }))
        if (semaphore.held.length > 0)
            return new Exit(EXIT.CONFLICT, `semaphore "${name}" is ${inTheWay(semaphore)}; permits cannot be taken away: end the holder's process`)
        const reservation = await inspector.reservation().catch(() => undefined)
        if (reservation !== undefined)
            return new Exit(EXIT.CONFLICT, `lock "${name}" is free, but the name is ${reserved(reservation.state)}; to end that, add --reservation`)
        const found = directions(await elsewhere.users())
        await write(found === "" ? `lock "${name}" is free: nothing to release\n` : `nothing to release with this URL\n${found}`)
        if (found === "")
            await showPrefixed(inspector, { prefix, target, write, speaker })
        return new Exit(EXIT.OK)
    })
})

/**
 * @param {import("../inspector.js").Inspector} inspector
 * @param {unknown} owner the only one whose reservation may end, if given
 * @param {Pick<import("./operator.js").Call, "prefix" | "target" | "write" | "speaker">} call
 */
async function endReservation (inspector, owner, { prefix, target, write, speaker }) {
    const found = await inspector.reservation(), name = oneLine(inspector.name)
    if (found !== undefined && owner !== undefined && owner !== found.state.owner)
        return new Exit(EXIT.CONFLICT, `"${name}" was not released: it is ${reserved(found.state)}`)
    const hasEnded = found !== undefined && await inspector.endReservation(found)
    await write(hasEnded ? `released "${name}", which was ${oneLine(reserved(found.state))}\n` : `"${name}" is not reserved: nothing to release\n`)
    if (found === undefined)
        await showPrefixed(inspector, { prefix, target, write, speaker })
    return new Exit(EXIT.OK)
}

/**
 * @param {import("./operator.js").Call["values"]} values
 * @param {import("./operator.js").Call["target"]} target
 * @returns {Suspect | undefined}
 * @throws {Exit} a usage error, if `--pid` or `--host` is wrong
 */
function suspectOf ({ pid, host }, { hashesNames = false }) {
    if (pid === undefined && host !== undefined)
        throw usage("--host needs --pid")
    if (pid === undefined)
        return undefined
    if (!/^[1-9]\d{0,9}$/.test(String(pid)))
        throw usage("--pid takes the id of a process, as status shows it")
    return { pid: Number(pid), host: host === undefined ? undefined : String(host), isAdvisory: hashesNames }
}

/**
 * @param {import("../../index.js").Snapshot} seen
 * @param {Suspect} suspect
 * @returns {string | undefined} the reason to refuse the release, if a steal could end the hold of another process than `suspect`
 */
function objection ({ held, pending }, { pid, host, isAdvisory }) {
    const { isHost } = require("../inspector.js")
    const others = held.filter((info) => info.pid !== pid || host !== undefined && !isHost(info.host, host, isAdvisory))
    if (others.length > 0)
        return `it is ${others.length < held.length ? "also " : ""}${inTheWay({ held: others })}`
    // In containers, all instances of a service may have the same process id, so a pid that appears on several hosts is ambiguous.
    const hosts = [ ...new Set([ ...held, ...pending ].filter((info) => info.pid === pid).map((info) => info.host)) ]
    const isOneHost = hosts.every((one) => hosts.every((other) => isHost(one, other, isAdvisory)))
    return host === undefined && !isOneHost ? `pid ${pid} holds or waits on several hosts, so give --host` : undefined
}

/**
 * Steals the lock and releases it at once, so that the next waiter gets it. No store can steal only from a given holder.
 * So the holders are compared with `suspect` just before the steal, on the connection that is already open.
 * @param {import("./operator.js").Call["subject"]} subject
 * @param {string} shownName
 * @param {Suspect | undefined} suspect
 * @param {number} timeout in milliseconds
 * @returns {Promise<import("../../index.js").Snapshot | undefined>} the former holders; undefined if the lock has become free
 * @throws {Exit} if another process holds the lock
 */
async function endHolds ({ url, name }, shownName, suspect, timeout) {
    const { Mutex } = require("../../index.js")
    const mutex = new Mutex(url, { name, label: "ipc-mutex release" })
    await mutex.open()
    try {
        const seen = await mutex.query()
        if (seen.held.length === 0)
            return undefined
        const reason = suspect && objection(seen, suspect)
        if (reason !== undefined)
            throw new Exit(EXIT.CONFLICT, `lock "${shownName}" was not released: ${reason}`)
        await mutex.withLock({ steal: true, timeout }, () => {})
        return seen
    }
    finally {
        await mutex.close().catch(() => {})
    }
}

module.exports = { release }
