"use strict"

const { spawn } = require("node:child_process")
const path = require("node:path")
const { setTimeout: sleep } = require("node:timers/promises")
const native = require("../addon/native.js")
const { cmdArguments, findBatchFile } = require("./batch-file.js")

// The other side of src/binding/job.rs.

/** How often to look whether all processes have ended, in milliseconds. */
const PERIOD = 50

/** Like `spawn`, also for batch files. */
function spawnCommand (file, args, options) {
    const batchFile = findBatchFile(file, process.env)
    if (batchFile === undefined)
        return spawn(file, args, options)
    // ComSpec may name a shell with other rules for quoting.
    const cmd = path.join(process.env.SystemRoot ?? "C:\\Windows", "System32", "cmd.exe")
    return spawn(cmd, cmdArguments(batchFile, args), { ...options, windowsVerbatimArguments: true })
}

/** A command whose descendants are known by the job that they are in. */
class Command {
    static async start ({ file, args, lock }, failure) {
        const code = native.jobEnter()
        if (code !== 0)
            throw failure(`no job object, error ${code}`)
        try {
            const child = spawnCommand(file, args, { stdio: "inherit", env: { ...process.env, IPC_MUTEX_TOKEN: String(lock.token) } })
            const command = new Command(child)
            await new Promise((resolve, reject) => child.once("spawn", resolve).once("error", reject))
            return command
        }
        catch ({ code: reason, message }) {
            native.jobLeave()
            throw failure(reason ?? message)
        }
    }

    constructor (child) {
        this.ended = new Promise((resolve) => child.once("exit", (code, name) => resolve({ code, name: name ?? undefined })))
        this.gone = this.ended.then(async () => {
            while (native.jobOthers(false) > 0)
                await sleep(PERIOD)
        })
    }

    /** Only the console sends signals, and it has sent this one to the command as well. */
    signal () {}

    /** There is no other way than by force. */
    end () {
        native.jobOthers(true)
    }

    leave () {
        native.jobLeave()
    }
}

module.exports = Command
