"use strict"

const net = require("node:net")
const os = require("node:os")
const { isatty } = require("node:tty")
const util = require("node:util")
const native = require("../addon/native.js")
const inherited = require("./inherited.js")

// The other side of src/binding/child.rs.

const [ EXITED, KILLED, STOPPED, INTERRUPTED, CONTINUED ] = [ 0, 1, 2, 3, 4 ]
/** What is meant to end a program, and has no effect on one that stands still. */
const ENDING = [ "SIGHUP", "SIGINT", "SIGQUIT", "SIGTERM" ]
const NUMBERS = os.constants.signals
/** How often to look whether the command stands still without a word, in milliseconds. */
const PERIOD = 500
/** How long signals that were sent together may take to be heard, in milliseconds. */
const SOON = 20
/** How long a handler of SIGTSTP may take to stop its process, in milliseconds. */
const TIDYING = 1000
/** A signal's name; real-time signals have none. */
const nameOf = (number) => Object.keys(NUMBERS).find((name) => NUMBERS[name] === number) ?? number

/** A command in a process group of its own. */
class Command {
    #lock
    #end
    /** Whether it stands still, and whether that was asked for by a signal to this process. */
    #stopped = false
    #stopping = false
    #timer
    #continuing
    #halting

    static async start ({ file, args, ttl = Infinity, lock, grace }, failure) {
        const bits = inherited.ignored.reduce((set, name) => set | 1 << NUMBERS[name], 0)
        // A pipeline's other programs stay in our group and need the terminal as well: then the command gets it when it asks for it.
        const pipe = native.commandStart([ file, ...args ].join("\0"), String(lock.token), isatty(0) && isatty(1), bits,
            // When this process is killed, its lease goes on for half the time to live at least.
            Int32Array.from(inherited.descriptors()), Math.min(grace, ttl / 2))
        if (pipe < 0)
            throw failure(util.getSystemErrorName(pipe))
        return new Command(pipe, lock)
    }

    constructor (pipe, lock) {
        this.#lock = lock
        this.ended = new Promise((resolve) => { this.#end = resolve })
        const events = new net.Socket({ fd: pipe, readable: true, writable: false })
        events.on("data", (bytes) => {
            for (let at = 0; at < bytes.length; at += 2)
                this.#hear(bytes[at], bytes[at + 1])
        })
        this.gone = new Promise((resolve) => events.once("close", resolve))
        // Also if no standard stream is a terminal: prompts for passwords open /dev/tty.
        this.#timer = setInterval(() => this.#poll(), PERIOD)
    }

    /** The system reports the stops of the command, but not those of its children. */
    #poll () {
        if (this.#continuing !== undefined || this.#halting !== undefined)
            return
        const number = native.commandStuck(this.#stopping)
        if (number > 0)
            this.#halt(number)
    }

    #hear (what, number) {
        switch (what) {
            case EXITED:      return this.#end({ code: number })
            case KILLED:      return this.#end({ name: nameOf(number), keyboard: false })
            case INTERRUPTED: return this.#end({ name: nameOf(number), keyboard: true })
            case STOPPED:     return this.#halt(number)
            case CONTINUED:   this.#goesOn()
        }
    }

    /** The command stands still, and this process too if the whole job is to. */
    #halt (number, until = performance.now() + TIDYING) {
        this.#cancelHalt()
        this.#stopped = true
        // A handler that is frozen halfway would stop its process after the job has been continued.
        if (number === NUMBERS.SIGTSTP && performance.now() < until && native.commandHandlesStop()) {
            this.#halting = setTimeout(() => this.#halt(number, until), SOON)
            return
        }
        const forwarded = this.#stopping
        this.#stopping = false
        if (native.commandStopped(number, forwarded))
            this.#continueSoon()
    }

    /** A signal that came with SIGCONT, as from `kill %1`, is forwarded first. Otherwise the command could stop us again before that. */
    #continueSoon () {
        this.#continuing ??= setTimeout(setImmediate, SOON, () => {
            this.#continuing = undefined
            // Time has passed. Without its lock it may not go on, and is ended by whoever hears of the loss.
            if (!this.#lock.signal.aborted)
                this.#continue()
        })
    }

    #cancelHalt () {
        clearTimeout(this.#halting)
        this.#halting = undefined
    }

    #goesOn () {
        this.#cancelHalt()
        this.#stopped = false
    }

    #continue () {
        this.#goesOn()
        native.commandContinue()
    }

    /** Forwards a signal. */
    signal (name) {
        if (name === "SIGCONT") {
            // Always: nobody tells us when only children of the command stand still.
            this.#stopping = false
            this.#cancelHalt()
            this.#continueSoon()
            return
        }
        if (name === "SIGTSTP")
            this.#stopping = true
        // Also to a command that was stopped: macOS does not report that somebody else has continued it.
        const isOver = native.commandSignal(NUMBERS[name], false)
        // Then nobody says that it has stopped.
        if ((isOver || this.#stopped) && name === "SIGTSTP")
            return this.#halt(NUMBERS.SIGTSTP)
        // As timeout(1) does: whether some of the group stand still, nobody knows in time.
        if (ENDING.includes(name))
            this.#continue()
    }

    /** Sends a signal to all processes that come from the command, even to those that stand still. */
    end (name) {
        this.#cancelHalt()
        native.commandSignal(NUMBERS[name], true)
        native.commandSignal(NUMBERS.SIGCONT, true)
    }

    leave () {
        clearInterval(this.#timer)
        clearTimeout(this.#continuing)
        this.#cancelHalt()
        native.commandLeave()
    }
}

module.exports = Command
