// A client of the torture: several flows that ask, hold, release, cancel, close and reopen at random, and record what they believe.
//   node client.mjs <settings as JSON>
// Settings: { target, urls, flows, seed, history, register, ttl, threads, isCalm, timed, long, held, bookings }.
// Says "listening" once it hears its parent, who sends "stop" (finish what is under way and leave), "burst" (ask for many more locks at once)
// and { block: ms } (block the event loop for so long). Without a parent it goes on for a moment, and leaves.
import { parentPort, Worker, workerData, isMainThread } from "node:worker_threads"
import { writeSync, openSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import { Mutex } from "./product.mjs"
import { History, now } from "../support/history.mjs"
import { randomness } from "../model/reference.mjs"
import { Booker } from "./booker.mjs"
import { Register, Use } from "./guarded.mjs"
import { onLanedReader } from "./laned-readers.mjs"
import { Named } from "./named.mjs"
import { PERMITS, PERMIT_FLOWS, Permits } from "./permits.mjs"
import { Scoped } from "./scoped.mjs"
import { standStill } from "../support/waiting.mjs"

const settings = isMainThread ? JSON.parse(process.argv[2]) : workerData
/** In half an hour, more processes come and go than there are numbers for them. */
const name = `${process.pid}-${Math.floor(performance.timeOrigin)}${isMainThread ? "" : "t"}`
const history = new History({ file: `${settings.history}-${name}` })
const register = new Register(settings.register)
/** Calls that took long, losses, and errors that nobody announced, a line each. */
const log = openSync(`${settings.history}-${name}.log`, "a")
const say = (kind, details) => writeSync(log, `${JSON.stringify({ kind, at: String(now()), ...details })}\n`)
onLanedReader(() => say("laned reader"))

/** How long a client that was cut off from its parent goes on (milliseconds). */
const ORPHANED = 2000

/** How often a holder looks at its signal (milliseconds), and how late one may be before this thread counts as having stood still
 * (nanoseconds). */
const LOOK = 20, STANDSTILL = 250_000_000n

/**
 * Holds that the server itself ended early, which nobody can know before the news has come: etcd before 3.4.31 and 3.5.13, where a leader that was
 * stopped revokes leases by mistake when it goes on (etcd #15247), and PostgreSQL, where a lock is free as soon as its connection is cut. Their pages
 * announce it. Such holds count as over so long before the news (nanoseconds); where times are not judged, from their beginning.
 */
const CUT = /the connection .*was lost/
const REVOKED = { etcd: /its key is gone|etcd lease of this process has ended/, pgsql: CUT, pgbouncer: CUT }[settings.target] ?? /^$/
const NEWS = settings.timed ? 300_000_000n : 2n ** 62n

/** How often all clients call `once()` for the same job (milliseconds). */
const PERIOD = 250

/** How many locks a burst asks for. */
const BURST = 16

/** How many of the holds have a `maxHold`, how many call `extend()`, and how many of either are meant to reach their limit. */
const LIMITED = 0.3, EXTENDED = 0.2, OVERSTAYING = 0.1
/** How much sooner than its limit a hold may end because of it (milliseconds): the lease rule's margin, and a grant's way to its caller. */
const EARLY = 250

/** How the flows know their locks, in turn. `Scoped` is for the models on which the function, or a name's first use, changes the way of a call. */
const CLIENTS = [ Mutex, Named, [ "pgsql", "lpm" ].includes(settings.target) ? Scoped : Mutex, Named ]

let stopping = false
let tick = now()
/** When this thread last noticed that it had stood still. */
let stoodAt = 0n
setInterval(() => {
    const before = tick
    tick = now()
    if (tick - before > STANDSTILL)
        stoodAt = tick
}, LOOK).unref()

/** Answers that a server under attack may give; everything else is a fault. */
const EXPECTED = new Set([ "ERR_TIMEOUT", "ERR_CONNECT", "ERR_LOCK_LOST", "ERR_CLOSED", "ERR_SERVER", "ERR_AUTH", "ERR_PRIMARY" ])

/** One signal for many calls, as a program's shutdown has it; aborted now and then. */
let shutdown = new AbortController()
setInterval(() => {
    shutdown.abort(new Error("shutdown"))
    shutdown = new AbortController()
}, 400).unref()

class Flow {
    constructor (number, takesPermits = false) {
        this.number = number
        this.owner = `${name}.${number}`
        this.grants = 0
        this.takesPermits = takesPermits
        const draw = randomness(settings.seed + 7919 * number + (isMainThread ? 0 : 104_729))
        this.random = () => draw(1_000_000) / 1_000_000
        this.mutexes = new Map()
    }

    pick (list) {
        return list[Math.floor(this.random() * list.length)]
    }

    async run () {
        // However slow the machine is, a client that is told to leave has held something.
        while (!stopping || (this.grants === 0 && process.connected)) {
            const url = this.pick(settings.urls)
            try {
                await this.step(await this.opened(url))
            }
            catch (error) {
                this.failed(error)
                await sleep(50)
            }
            if (this.random() < 0.02)
                await this.close(url)
        }
        for (const url of [ ...this.mutexes.keys() ])
            await this.close(url)
    }

    /** Holds a lock that nobody else wants, and takes it again when it is lost. */
    async keep () {
        const url = settings.urls[0].replace("torture0", `kept-${name}-${this.number}`)
        let lock
        while (!stopping) {
            if (lock?.signal.aborted)
                say("lost", { id: lock.id, owner: this.owner, reason: lock.signal.reason.message })
            if (lock?.signal.aborted !== false)
                lock = await this.opened(url).then((mutex) => mutex.lock({ timeout: 60_000 })).catch((error) => this.failed(error))
            await sleep(500)
        }
        if (lock?.signal.aborted === false)
            say("kept", { id: lock.id })
        await this.close(url)
    }

    /** One step on a lock that the same flow of each other client wants at this moment. */
    async burst () {
        const url = settings.urls[0].replace("torture0", `burst${this.number}`)
        await this.opened(url).then((mutex) => this.step(mutex)).catch((error) => this.failed(error))
    }

    /** Races all other clients for each period of a job that does nothing else. */
    async tick () {
        const url = settings.urls[0].replace("torture0", "ticks")
        const named = new Named(url, { label: this.owner })
        // On spm: and mpm:, a killed predecessor has taken the mark of the present period with it.
        await sleep(PERIOD)
        while (!stopping) {
            const period = Date.now() - Date.now() % PERIOD
            await this.timed("once", 60_000, named.once(period, PERIOD, () => say("run", { period }))).catch((error) => this.failed(error))
            await sleep(PERIOD - Date.now() % PERIOD)
        }
        await named.close().catch((error) => this.failed(error))
    }

    failed (error) {
        const code = error?.code ?? error?.name
        if (!EXPECTED.has(code) && error?.name !== "TimeoutError" && error?.message !== "shutdown")
            say("unexpected", { code, message: error?.message, stack: error?.stack })
    }

    async opened (url) {
        let mutex = this.mutexes.get(url)
        if (mutex === undefined) {
            mutex = new (this.takesPermits ? Permits : CLIENTS[this.number % CLIENTS.length])(url, { label: this.owner })
            mutex.on("error", () => {})
            await this.timed("open", 30_000, mutex.open())
            this.mutexes.set(url, mutex)
        }
        return mutex
    }

    async close (url) {
        const mutex = this.mutexes.get(url)
        this.mutexes.delete(url)
        if (mutex !== undefined)
            await this.timed("close", 30_000, mutex.close()).catch((error) => this.failed(error))
    }

    /** Waits for a call, and writes down one that takes longer than it may. */
    async timed (call, limit, promise) {
        const timer = setTimeout(() => say("slow", { call, limit, owner: this.owner }), limit)
        try {
            return await promise
        }
        finally {
            clearTimeout(timer)
        }
    }

    /** A length for `maxHold` or `extend()`: mostly below the `ttl`, where Redis stores it. */
    limit () {
        return 20 + Math.floor(this.random() ** 2 * settings.ttl * 1200)
    }

    async step (mutex) {
        if (this.takesPermits)
            mutex.weight = this.pick([ 1, 1, 2, 3, PERMITS ])
        const shared = this.takesPermits || this.random() < 0.3, mode = shared ? "shared" : "exclusive"
        const kind = this.random()
        const attempt = kind < 0.15 ? "try" : "wait"
        const maxHold = this.random() < LIMITED ? this.limit() : undefined
        history.ask(mutex.id, this.owner, { mode, attempt, weight: mutex.weight })
        let lock
        try {
            if (attempt === "try")
                lock = await this.timed("tryLock", 30_000, mutex.tryLock({ shared, maxHold }))
            else if (kind < 0.45) {
                const timeout = Math.floor(this.random() * 400)
                lock = await this.timed("lock with a timeout", timeout + 30_000, mutex.lock({ shared, maxHold, timeout }))
            }
            else if (kind < 0.6)
                lock = await this.timed("lock with a shared signal", 60_000, mutex.lock({ shared, maxHold, signal: shutdown.signal }))
            else if (kind < 0.7)
                lock = await this.timed("lock with a signal", 60_000,
                    mutex.lock({ shared, maxHold, signal: AbortSignal.timeout(Math.floor(this.random() * 400)) }))
            else
                lock = await mutex.lock({ shared, maxHold, timeout: 60_000 })
        }
        catch (error) {
            history.cancel(mutex.id, this.owner)
            this.failed(error)
            return sleep(20)
        }
        if (lock === null) {
            history.cancel(mutex.id, this.owner)
            return sleep(20)
        }
        this.grants++
        if (lock.isTerm)
            say("term")
        if (lock.isBlind)
            say(lock.token === undefined ? "unfenced" : "queried")
        await this.hold(mutex, lock, shared, maxHold)
    }

    async hold (mutex, lock, shared, maxHold) {
        // Times are taken before the looks that they stand for: this process may be stopped between the two.
        const granted = now()
        if (lock.signal.aborted) {
            // Known to be over before it could be believed in.
            history.cancel(mutex.id, this.owner)
            return lock.release().catch((error) => this.failed(error))
        }
        history.grant(mutex.id, this.owner, { token: lock.token, at: granted })
        let told = false
        /** The earliest time at which a limit may end the hold. An extension that is not confirmed yet may only bring that forward. */
        let limit = performance.now() + (maxHold ?? Infinity)
        let looked = granted
        const ended = (at) => { history.lost(mutex.id, this.owner, { at: at > granted ? at : granted + 1n }) }
        const lost = () => {
            if (told)
                return
            told = true
            // A holder believes as long as its signal says so: a look asks the addon's clock, so it does not wait for the news. The event
            // must follow soon, unless this thread stood still.
            const late = now() - looked
            const reason = lock.signal.reason
            ended(REVOKED.test(reason?.message) ? looked - NEWS : looked)
            const stood = stoodAt > looked || now() - tick > STANDSTILL
            const isDue = performance.now() > limit - EARLY && /maxHold/.test(reason?.message)
            say(isDue ? "expired" : "lost", { id: mutex.id, owner: this.owner, reason: reason?.message, code: reason?.code })
            if (late > 1_000_000_000n && !stood)
                say("unexpected", { late: Number(late), message: `a loss was told ${late / 1_000_000n} ms after the last look that said held` })
        }
        lock.signal.addEventListener("abort", lost, { once: true })
        // A term has no extend().
        const isExtended = this.random() < EXTENDED && lock.extend !== undefined
        const isLong = this.random() < (isExtended || maxHold !== undefined ? OVERSTAYING : settings.long)
        const length = isLong ? settings.ttl * 1000 * 1.6 : this.random() * 60
        let extensions = 0
        const extend = () => {
            const next = this.random() < 0.1 ? Infinity : this.limit(), until = performance.now() + next, number = ++extensions
            limit = Math.min(limit, until)
            this.timed("extend", 30_000, lock.extend(next)).then(() => {
                say("extended")
                limit = number === extensions ? until : limit
            }, (error) => this.failed(error))
        }
        const end = performance.now() + length
        const held = () => {
            const at = now()
            if (lock.signal.aborted)
                return false
            looked = at
            return true
        }
        const hasNoToken = lock.isBlind && lock.token === undefined
        const use = hasNoToken ? undefined : new Use(register, { id: mutex.id, owner: this.owner, token: lock.token, shared, held })
        await use?.begin()
        while (performance.now() < end && held()) {
            if (isExtended && (extensions === 0 || this.random() < 0.1))
                extend()
            await sleep(Math.min(LOOK, length))
        }
        if (held())
            await use?.end()
        const closing = this.random() < 0.05
        if (!told && held())
            history.release(mutex.id, this.owner, { at: looked })
        else
            lost()
        // A hold that the server ended of itself is not excluded, but fenced.
        for (const message of use?.faults ?? [])
            say(REVOKED.test(lock.signal.reason?.message) ? "fenced" : "unexpected", { message, id: mutex.id, owner: this.owner, token: String(lock.token) })
        told = true
        await this.leave(mutex, lock, closing)
        // The release brought the news.
        if (REVOKED.test(lock.signal.reason?.message))
            ended(looked - NEWS)
        if (!shared && this.random() < 0.1 && use !== undefined)
            say(await use.late() ? "late" : "refused", { id: mutex.id, owner: this.owner })
    }

    async leave (mutex, lock, closing) {
        if (closing)
            return this.close([ ...this.mutexes ].find(([ , each ]) => each === mutex)[0])
        await this.timed("release", 30_000, lock.release()).catch((error) => this.failed(error))
    }
}

/** The flows that only take part in bursts, each with the end of its present step. Their numbers are beyond those of the others. */
const bursting = new Map(Array.from({ length: BURST }, (_, at) => [ new Flow(1_000_000 + at), undefined ]))

function burst () {
    for (const [ flow, step ] of bursting)
        if (step === undefined)
            bursting.set(flow, flow.burst().then(() => { bursting.set(flow, undefined) }))
}

const onmessage = (message) => {
    if (message === "stop")
        stopping = true
    else if (message === "burst" && !stopping)
        burst()
    else if (message?.block)
        standStill(message.block)
}

process.on("unhandledRejection", (error) => say("unhandled", { message: error?.message, stack: error?.stack }))
process.on("uncaughtExceptionMonitor", (error) => say("uncaught", { message: error?.message, stack: error?.stack }))

let worker
if (isMainThread) {
    const tell = (message) => {
        worker?.postMessage(message)
        onmessage(message)
    }
    process.on("message", tell)
    const cutOff = () => setTimeout(tell, ORPHANED, "stop")
    process.on("disconnect", cutOff)
    if (settings.threads)
        worker = new Worker(new URL(import.meta.url), { workerData: { ...settings, seed: settings.seed + 1, threads: false, held: 0 } })
    if (process.connected)
        process.send("listening")
    else
        cutOff()
}
else
    parentPort.on("message", onmessage)

const ended = worker === undefined ? undefined : new Promise((resolve) => worker.once("exit", resolve))
const permitFlows = settings.urls[0].includes("pooler=transaction") ? 0 : PERMIT_FLOWS
const flows = Array.from({ length: settings.flows + settings.held + permitFlows }, (_, number) =>
    new Flow(number, number >= settings.flows + settings.held))
const booking = settings.bookings && new Booker(new Flow(2_000_000), settings, say).run(() => stopping)
await Promise.all([ booking, flows[0].tick(), ...flows.map((flow) => flow.number < settings.flows || flow.takesPermits ? flow.run() : flow.keep()) ])
await Promise.all(bursting.values())
await Promise.all([ ...bursting.keys() ].flatMap((flow) => [ ...flow.mutexes.keys() ].map((url) => flow.close(url))))
await ended
register.close()
history.close()
if (!isMainThread)
    parentPort.close()
else if (process.connected)
    process.disconnect()
