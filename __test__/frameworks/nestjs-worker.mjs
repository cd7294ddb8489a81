// A NestJS application with a worker of BullMQ, and with a locked request that delays the shutdown until the parent sends a message.
// It prints each mail that it has sent. nestjs-packages.test.mjs runs a copy of it in a project.
import { once } from "node:events"
import timers from "node:timers"
import { setImmediate as turn } from "node:timers/promises"

const { mode, connection, url } = JSON.parse(process.argv[2]), SLOTS = 4, NEVER = 3_600_000

// The shutdown must not depend on the machine's speed. The respite of 5 s lasts for good, or in the mode "close" is over at once.
// The package takes that timer when it is loaded. The wait of 4 s before onModuleDestroy lasts as long as the request.
const { setTimeout } = timers
timers.setTimeout = (call, delay, ...rest) => setTimeout(call, delay === 5000 ? (mode === "close" ? 0 : NEVER) : delay, ...rest)
const { LockManager } = await import("ipc-mutex"), { Locked, LocksModule, currentLock } = await import("ipc-mutex/nestjs")
const { Inject, Module } = await import("@nestjs/common"), { NestFactory } = await import("@nestjs/core")
const { BullModule, Processor, WorkerHost } = await import("@nestjs/bullmq")
globalThis.setTimeout = (call, delay, ...rest) => setTimeout(call, delay === 4000 ? NEVER : delay, ...rest)

const slotsTaken = Promise.withResolvers()
let begun = 0

class Mails extends WorkerHost {
    onApplicationBootstrap () {
        if (mode === "close")
            this.locks.stopping.addEventListener("abort", () => this.worker.close().then(() => process.send({ name: "closed" })))
    }

    async process (job) {
        const { stopping } = currentLock(), number = ++begun
        if (number === SLOTS)
            slotsTaken.resolve()
        await (number <= SLOTS ? once(stopping, "abort") : turn())
        stopping.throwIfAborted()
        console.log(job.id)
    }

    async request () {
        const answer = once(process, "message")
        process.send({ name: "busy" })
        await answer
        console.log("answered")
    }
}
for (const [ key, decorator ] of Object.entries({ process: Locked((job) => job.id), request: Locked("request") }))
    Object.defineProperty(Mails.prototype, key, Reflect.decorate([ decorator ], Mails.prototype, key, Object.getOwnPropertyDescriptor(Mails.prototype, key)))
Inject(LockManager)(Mails.prototype, "locks")
Processor("mails", { concurrency: SLOTS, lockDuration: NEVER })(Mails)

class App {}
const imports = [ LocksModule.forRoot({ url }), BullModule.forRoot({ connection }), BullModule.registerQueue({ name: "mails" }) ]
Module({ imports, providers: [ Mails ] })(App)
const app = (await NestFactory.createApplicationContext(App, { logger: [ "error" ] })).enableShutdownHooks()
await slotsTaken.promise
await app.get(Mails).request()
