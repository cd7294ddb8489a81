// A global module stops its loop under a lock in onApplicationShutdown, on NestJS 10, 11 and 12.
// time limit: 900 s
// time limit of a test: 600 s
import assert from "node:assert/strict"
import { spawnSync } from "node:child_process"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { test } from "node:test"
import { setImmediate as turn } from "node:timers/promises"
import { pathToFileURL } from "node:url"
import { deferred } from "../support/manager/world.mjs"
import { projectWith } from "./project.mjs"

const skip = !process.features.require_module && "needs Node.js 20.19 or 22.12"

async function load (version) {
    const file = join(projectWith(`nestjs-${version}`), "loops.mjs")
    writeFileSync(file, `export { Inject, Module } from "@nestjs/common"
        export { NestFactory } from "@nestjs/core"
        export { LockManager } from "ipc-mutex"
        export { Locked, LocksModule } from "ipc-mutex/nestjs"`)
    return await import(pathToFileURL(file))
}

/** Lets the seconds of the mocked timers pass until `isDone()`. The limit is in real time, because a turn does not wait for other threads. */
async function passTime (t, isDone) {
    for (const limit = performance.now() + 120_000; !isDone();) {
        assert.ok(performance.now() < limit, "the shutdown hangs")
        t.mock.timers.tick(1000)
        await turn()
    }
}

const WAYS = [
    "withLock()", "@Locked", "withLock() of another provider",
    "withLock() by closing its source", "@Locked by closing its source", "withLock() by closing its source in the class"
]

for (const version of [ 10, 11, 12 ])
    for (const place of [ "before", "after" ])
        for (const how of WAYS)
            test(`NestJS ${version}: a global module ${place} LocksModule stops ${how}, and a long call keeps its database`, { skip }, async (t) => {
                const { Inject, LockManager, Locked, LocksModule, Module, NestFactory } = await load(version)
                const stopped = deferred(), written = deferred(), events = []
                // Only a loop that begins with the application can end by its source. Any other may begin later.
                const bySource = how.includes("source")
                // NestJS 10 itself closes an earlier module before the wait begins.
                const stopsLast = bySource && !(version === 10 && place === "before")
                let loop
                class Consumer {
                    async poll () {
                        await stopped.promise
                    }

                    begin () {
                        loop = how.startsWith("@Locked") ? this.poll() : this.locks.withLock("consumer", () => stopped.promise)
                    }

                    onApplicationBootstrap () {
                        if (bySource)
                            this.begin()
                    }
                }
                const { prototype } = Consumer, poll = Object.getOwnPropertyDescriptor(prototype, "poll")
                Object.defineProperty(prototype, "poll", Reflect.decorate([ Locked("consumer") ], prototype, "poll", poll))
                Inject(LockManager)(prototype, "locks")
                class Source {}
                class Stopper {}
                class Broker {}
                Inject(Source)(Consumer, undefined, 0)
                Inject(Consumer)(Stopper, undefined, 0)
                Inject(Source)(Broker, undefined, 0)
                const stopper = how.includes("class") ? Broker : bySource ? Source : how.includes("another") ? Stopper : Consumer
                stopper.prototype.onApplicationShutdown = async () => {
                    events.push("stopped")
                    stopped.resolve()
                    await loop
                }
                class Database {
                    onApplicationShutdown () {
                        events.push("database closed")
                    }
                }
                const broker = { module: Broker, global: true, providers: [ Source, Consumer, Stopper ] }
                // As with TypeORM, a factory makes the settings of the database, and may use locks for that.
                Inject("settings")(Database, undefined, 0)
                const settings = { provide: "settings", inject: [ LockManager ], useFactory: () => ({}) }
                const database = { module: class Store {}, global: true, providers: [ settings, Database ] }, locks = LocksModule.forRoot({ url: "spm:" })
                class App {}
                Module({ imports: place === "before" ? [ broker, locks, database ] : [ locks, database, broker ] })(App)
                const app = await NestFactory.createApplicationContext(App, { logger: false, abortOnError: false })
                if (!bySource)
                    app.get(Consumer).begin()
                const long = app.get(LockManager).withLock("report", () => written.promise.then(() => events.push("written")))

                t.mock.method(process, "emitWarning", () => {})
                t.mock.timers.enable({ apis: [ "setTimeout" ] })
                const closing = app.close().then(() => events.push("closed"))
                let seconds = 0
                await passTime(t, () => (stopsLast || events.includes("stopped")) && seconds++ > 60)
                written.resolve()
                await passTime(t, () => events.includes("closed"))
                await Promise.all([ closing, long ])
                assert.deepEqual(events, [ ...stopsLast ? [ "written", "stopped" ] : [ "stopped", "written" ], "database closed", "closed" ])
            })

for (const version of [ 11, 12 ])
    test(`NestJS ${version}: a long call keeps a database that a user of locks injects from its own global module`, { skip }, async (t) => {
        const { Inject, LockManager, LocksModule, Module, NestFactory } = await load(version)
        const written = deferred(), events = []
        class Settings {}
        class Guard {
            constructor (locks) {
                this.locks = locks
            }

            onModuleInit () {
                return this.locks.withLock("migration", () => {})
            }
        }
        class Database {
            onApplicationShutdown () {
                events.push("database closed")
            }
        }
        Inject(LockManager)(Guard, undefined, 0)
        Inject(Database)(Guard, undefined, 1)
        Inject(Settings)(Database, undefined, 0)
        class App {}
        Module({ imports: [ LocksModule.forRoot({ url: "spm:" }), { module: class Core {}, global: true, providers: [ Settings, Guard, Database ] } ] })(App)
        const app = await NestFactory.createApplicationContext(App, { logger: false, abortOnError: false })
        const long = app.get(LockManager).withLock("report", () => written.promise.then(() => events.push("written")))

        t.mock.method(process, "emitWarning", () => {})
        t.mock.timers.enable({ apis: [ "setTimeout" ] })
        const closing = app.close()
        let seconds = 0
        await passTime(t, () => seconds++ > 60)
        written.resolve()
        await Promise.all([ closing, long ])
        assert.deepEqual(events, [ "written", "database closed" ])
    })

const HOLDERS = {
    "withLock()": (user, work) => user.locks.withLock("work", () => work),
    "withLock() of several names": (user, work) => user.locks.withLock([ "work", "more" ], () => work),
    "@Locked": (user, work) => user.run(work),
    "lock()": (user, work) => user.locks.lock("work").then((lock) => work.then(() => lock.release()))
}

/** Starts and closes an application whose global module has a user of locks and its source. Gives the second at which each of their hooks runs. */
async function hookTimes (t, version, { atStart, later, seconds }) {
    const { Inject, LockManager, Locked, LocksModule, Module, NestFactory } = await load(version)
    const work = deferred(), times = {}, warnings = [], calls = []
    let second = 0
    class Source {
        onApplicationShutdown () {
            times.source = second
        }
    }
    class User {
        async run (promise) {
            await promise
        }

        async onModuleInit () {
            await this.locks.withLock("migration", () => {})
            calls.push(atStart?.(this, work.promise))
        }

        onApplicationShutdown () {
            times.user = second
        }
    }
    const { prototype } = User
    Object.defineProperty(prototype, "run", Reflect.decorate([ Locked("work") ], prototype, "run", Object.getOwnPropertyDescriptor(prototype, "run")))
    Inject(LockManager)(prototype, "locks")
    Inject(Source)(User, undefined, 0)
    class App {}
    Module({ imports: [ { module: class Core {}, global: true, providers: [ Source, User ] }, LocksModule.forRoot({ url: "spm:" }) ] })(App)
    const logger = { log () {}, error () {}, warn: (text) => warnings.push(text) }
    const app = await NestFactory.createApplicationContext(App, { logger, abortOnError: false })
    await turn()
    t.mock.method(process, "emitWarning", () => {})
    t.mock.timers.enable({ apis: [ "setTimeout" ] })
    calls.push(later?.(app.get(User), work.promise))
    const closing = app.close()
    await turn()
    await passTime(t, () => ++second > seconds)
    const early = { ...times }
    work.resolve()
    await Promise.all([ closing, ...calls ])
    return { early, warnings }
}

/** Closes an application in which one hook stops a loop under withLock() and one under lock(). All times are mocked seconds. */
async function twoLoops (t, version, { report, batch }) {
    const { Inject, LockManager, LocksModule, Module, NestFactory } = await load(version)
    const stopped = deferred(), times = {}
    let second = 0
    class Database {
        onApplicationShutdown () {
            times.database = second
        }
    }
    class Loops {
        onModuleInit () {
            const lastBatch = () => new Promise((resolve) => setTimeout(resolve, batch * 1000)).then(() => { times.written = second })
            this.consumer = this.locks.withLock("consumer", () => stopped.promise)
            HOLDERS["lock()"](this, stopped.promise.then(lastBatch))
        }

        onApplicationShutdown () {
            stopped.resolve()
            return this.consumer
        }
    }
    const [ database, loops ] = [ Database, Loops ].map((provider) => {
        Inject(LockManager)(provider.prototype, "locks")
        return { module: class {}, global: true, providers: [ provider ] }
    })
    class App {}
    Module({ imports: [ database, LocksModule.forRoot({ url: "spm:" }), loops ] })(App)
    const app = await NestFactory.createApplicationContext(App, { logger: false, abortOnError: false })
    await turn()
    t.mock.timers.enable({ apis: [ "setTimeout" ] })
    t.mock.method(performance, "now", () => second * 1000)
    app.get(LockManager).withLock("report", () => new Promise((resolve) => setTimeout(resolve, report * 1000)))
    const closing = app.close()
    await passTime(t, () => ++second > 100)
    await closing
    return times
}

/** Each step of the shutdown may take a tick of the mocked timers. */
const inTens = (times) => Object.fromEntries(Object.entries(times).map(([ hook, second ]) => [ hook, second - second % 10 ]))

for (const version of [ 11, 12 ]) {
    for (const [ how, hold ] of Object.entries(HOLDERS)) {
        test(`NestJS ${version}: a later ${how} keeps a database that uses locks for a minute`, { skip }, async (t) => {
            const { early, warnings } = await hookTimes(t, version, { later: hold, seconds: 90 })
            assert.deepEqual(inTens(early), { user: 60 })
            if (how !== "lock()")
                assert.match(warnings[0], /has waited 10 s .*; stop loops in onModuleDestroy$/)
        })

        test(`NestJS ${version}: ${how} from the start is told to stop after 10 s, and keeps its module's database for a minute`, { skip }, async (t) => {
            const { early } = await hookTimes(t, version, { atStart: hold, seconds: 90 })
            assert.deepEqual(inTens(early), how === "lock()" ? { user: 10 } : { user: 10, source: 60 })
        })
    }

    test(`NestJS ${version}: a loop from the start is told to stop when the later calls have ended`, { skip }, async (t) => {
        const later = ({ locks }) => locks.withLock("report", () => new Promise((resolve) => setTimeout(resolve, 30_000)))
        const { early } = await hookTimes(t, version, { atStart: HOLDERS["withLock()"], later, seconds: 100 })
        assert.deepEqual(inTens(early), { user: 30, source: 80 })
    })

    test(`NestJS ${version}: a call that queues behind a loop during the minute does not keep its source open`, { skip }, async (t) => {
        const later = ({ locks }) => new Promise((resolve) => setTimeout(resolve, 30_000)).then(() => locks.withLock("work", () => {}))
        const { early } = await hookTimes(t, version, { atStart: HOLDERS["withLock()"], later, seconds: 90 })
        assert.deepEqual(inTens(early), { user: 10, source: 60 })
    })

    test(`NestJS ${version}: a loop from the start that locks each item is told to stop after 10 s`, { skip }, async (t) => {
        const items = async ({ locks }, work) => {
            const item = () => Promise.race([ work.then(() => false), new Promise((resolve) => setTimeout(resolve, 1000, true)) ])
            while (await locks.withLock("item", item))
                continue
        }
        const { early } = await hookTimes(t, version, { atStart: HOLDERS["withLock()"], later: items, seconds: 50 })
        assert.deepEqual(inTens(early), { user: 10 })
    })

    test(`NestJS ${version}: a loop from the start that takes lock() for each item is told to stop after 10 s`, { skip }, async (t) => {
        const items = async ({ locks }, work) => {
            for (let goesOn = true; goesOn;) {
                const lock = await locks.lock("item")
                goesOn = await Promise.race([ work.then(() => false), new Promise((resolve) => setTimeout(resolve, 1000, true)) ])
                lock.release()
            }
        }
        const { early } = await hookTimes(t, version, { atStart: HOLDERS["withLock()"], later: items, seconds: 50 })
        assert.deepEqual(inTens(early), { user: 10 })
    })

    test(`NestJS ${version}: the waits for withLock() and for lock() share one minute`, { skip }, async (t) => {
        const report = ({ locks }) => locks.withLock("report", () => new Promise((resolve) => setTimeout(resolve, 50_000)))
        const { early } = await hookTimes(t, version, { later: (user, work) => Promise.all([ report(user), HOLDERS["lock()"](user, work) ]), seconds: 120 })
        assert.deepEqual(inTens(early), { user: 60 })
    })

    for (const report of [ 0, 40 ])
        test(`NestJS ${version}: a loop under lock() that an early hook stops keeps its database, beside a call of ${report} s`, { skip }, async (t) => {
            const { written, database } = await twoLoops(t, version, { report, batch: 7 })
            assert.ok(written <= database, `${written}, ${database}`)
        })

    test(`NestJS ${version}: after a call of 19 s, the wait for lock() delays no hook beyond 25 s`, { skip }, async (t) => {
        const { database } = await twoLoops(t, version, { report: 19, batch: 30 })
        assert.ok(database <= 25, `${database}`)
    })
}

test("an application starts and closes if a test has mocked the whole package", () => {
    const program = `
        require("ipc-mutex").LockManager = class { once () {} lead () {} }
        const root = { module: class {}, imports: [ require("ipc-mutex/nestjs").LocksModule.forRoot({ url: "spm:" }) ] }
        require("@nestjs/core").NestFactory.createApplicationContext(root, { logger: false, abortOnError: false })
            .then((app) => app.close()).then(() => console.log("closed"))`
    const { status, stdout, stderr } = spawnSync(process.execPath, [ "-e", program ], { cwd: new URL("../../", import.meta.url), encoding: "utf8" })
    assert.deepEqual([ status, stdout ], [ 0, "closed\n" ], stderr)
})
