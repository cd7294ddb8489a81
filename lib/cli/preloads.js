"use strict"

const inherited = require("./inherited.js")

/*
 * What NODE_OPTIONS loads, such as tracing, is meant for the command. In this process it would listen to signals, start children and write to
 * pipes that stall, and so could keep the program from ending a command that has lost its lock.
 */

/** Where the options wait for the command. */
const KEPT = "IPC_MUTEX_NODE_OPTIONS"
/** An option that loads a module, and its value; Node.js knows double quotes and backslashes within them. */
const PRELOAD = /(?<=^|\s)(?:-r|--require|--import|--loader|--experimental[-_]loader)(?:=|\s+)(?:"(?:\\.|[^"\\])*"|[^\s"])+/g
/** Without Yarn's Plug'n'Play, Node.js would not find this package. */
const NEEDED = /\.pnp\./

/** Starts this program anew without those modules, if it has any. Returns in the process that is to go on, with NODE_OPTIONS as they were given. */
function shedPreloads () {
    const { env, argv: [ , script, ...args ] } = process
    if (env[KEPT] === undefined) {
        const given = env.NODE_OPTIONS ?? ""
        const rest = given.replace(PRELOAD, (option) => NEEDED.test(option) ? option : "")
        if (rest === given || args.length === 0 || process.versions.bun !== undefined || process.versions.deno !== undefined)
            return
        Object.assign(env, { [KEPT]: given, NODE_OPTIONS: rest })
        try {
            const start = [ process.execPath, ...process.execArgv, script ]
            require("../native.js").startOver?.(start.join("\0"), args.join("\0"), Int32Array.from(inherited.descriptors()))
        }
        catch {
            // Whoever needs the addon says that it is missing.
        }
    }
    env.NODE_OPTIONS = env[KEPT]
    delete env[KEPT]
}

module.exports = { shedPreloads }
