"use strict"

const fs = require("node:fs")
const os = require("node:os")
const path = require("node:path")

/*
 * What a program hands on to its children, and Node.js takes back when it starts: open files, and signals that are ignored. Loaded before
 * this program opens anything itself.
 *
 * `SIGQUIT`, `SIGTSTP` and the `SIGINT` of a script's background job do not stay ignored. The parent's ignored signals are read about 50 ms after the
 * start, which misses the traps of a subshell, and those of a script that has ended or changed them.
 */

/** Without SIGQUIT: bash ignores that always, and its children do not. */
const IGNORABLE = [ "SIGHUP", "SIGINT", "SIGTERM", "SIGUSR1", "SIGUSR2", "SIGALRM", "SIGPIPE", "SIGXFSZ" ]

/** Not `process.ppid`: `/proc` may have the numbers of an outer PID namespace. */
const parent = Number(status("self", "PPid"))

/** The descriptors above 2 that this process was started with: pairs of a number and the file. Linux only. */
const given = (() => {
    const open = links("self").filter(([ number ]) => number > 2)
    // Both ends of a pipe are here: it is one of Node.js, or a pool such as that of make, which a process before this one has too.
    const isPair = (target) => target.startsWith("pipe:") &&
        new Set(open.filter(([ , other ]) => other === target).map(([ number ]) => direction(number))).size > 1
    let known
    const isOwn = (target) => target.startsWith("anon_inode:") || /^\/proc\/\d+\/fd$/.test(target) ||
        (isPair(target) && !(known ??= ofAncestors()).has(target))
    return open.filter(([ , target ]) => !isOwn(target)).map(([ number ]) => [ number, fileOf(number) ])
})()

/** The numbers of those that are still open. When a parent disconnects its channel, a connection to the server may take the number. */
const descriptors = () => given.filter(([ number, file ]) => fileOf(number) === file).map(([ number ]) => number)

/** Whether it is open for reading, writing or both, as Linux shows it: by the rights of a link. */
function direction (descriptor) {
    return fs.lstatSync(`/proc/self/fd/${descriptor}`, { throwIfNoEntry: false })?.mode
}

function fileOf (descriptor) {
    try {
        const { dev, ino } = fs.fstatSync(descriptor)
        return `${dev}:${ino}`
    }
    catch {
        return undefined // closed meanwhile
    }
}

/** What a process has open: pairs of a number and a name. */
function links (pid) {
    const folder = `/proc/${pid}/fd`
    try {
        return fs.readdirSync(folder).flatMap((name) => {
            try {
                return [ [ Number(name), fs.readlinkSync(`${folder}/${name}`) ] ]
            }
            catch {
                return [] // closed meanwhile
            }
        })
    }
    catch {
        return []
    }
}

function ofAncestors () {
    const names = new Set()
    for (let pid = parent; pid > 0; pid = Number(status(pid, "PPid")))
        for (const [ , target ] of links(pid))
            names.add(target)
    return names
}

/** What Linux says of a process; empty if it says nothing. */
function status (pid, field) {
    try {
        return fs.readFileSync(`/proc/${pid}/status`, "latin1").match(new RegExp(`^${field}:\\s*(.*)`, "m"))?.[1] ?? ""
    }
    catch {
        return ""
    }
}

/**
 * A shell that was started by the first line of a script has the script's name, so its file counts too. BusyBox is one file for many programs,
 * and its command line says which one runs.
 */
function isShell (pid) {
    const isShellName = (file) => /^(ba|da|a|k|z)?sh$/.test(path.basename(file))
    if (isShellName(status(pid, "Name")))
        return true
    try {
        const [ first, second = "" ] = fs.readFileSync(`/proc/${pid}/cmdline`, "latin1").split("\0")
        const program = path.basename(first).startsWith("busybox") ? second : first
        return isShellName(program) || isShellName(fs.readlinkSync(`/proc/${pid}/exe`))
    }
    catch {
        return false // another user's process
    }
}

/**
 * The signals that this process was told to ignore, as far as that can still be known: by `nohup`, which the shell has named as the last
 * command or which has started the parent, or by a shell script that ignores them itself. Interactive shells ignore signals for reasons of their
 * own, and so do other parents, except for SIGHUP.
 */
const ignored = (() => {
    const names = new Set(path.basename(process.env._ ?? "") === "nohup" ? [ "SIGHUP" ] : [])
    const bits = BigInt(`0x${status(parent, "SigIgn") || 0}`)
    const isIgnored = (name) => (bits >> BigInt(os.constants.signals[name] - 1) & 1n) === 1n
    if (process.platform === "linux" && !isIgnored("SIGTTOU"))
        for (const name of (isShell(parent) ? IGNORABLE : [ "SIGHUP" ]).filter(isIgnored))
            names.add(name)
    return [ ...names ]
})()

module.exports = { descriptors, ignored }
