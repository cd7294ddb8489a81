// ipc-mutex/nestjs beside the real BullMQ and @nestjs/testing, on NestJS 10, 11 and 12.
// time limit: 900 s
// time limit of a test: 600 s
import assert from "node:assert/strict"
import { copyFileSync, writeFileSync } from "node:fs"
import { createRequire } from "node:module"
import { join } from "node:path"
import { test } from "node:test"
import { pathToFileURL } from "node:url"
import { worldOf } from "../jobs/world.mjs"
import { startChild } from "../support/children.mjs"
import { deferred } from "../support/manager/world.mjs"
import { redis } from "../support/servers.mjs"
import { onUnix } from "../support/systems.mjs"
import { waitFor } from "../support/waiting.mjs"
import { projectWith } from "./project.mjs"

const JOBS = 20, CENTURY = { every: 36_500 * 86_400_000, timeZone: "UTC" }

/** The exports of these packages, as a program in the project sees them. */
async function load (version) {
    const file = join(projectWith(`nestjs-${version}`), "packages.mjs")
    writeFileSync(file, `export { Controller, Inject, Module, Post } from "@nestjs/common"
        export { NestFactory } from "@nestjs/core"
        export { Test } from "@nestjs/testing"
        export { BullModule, Processor, WorkerHost, getQueueToken } from "@nestjs/bullmq"
        export { LockManager } from "ipc-mutex"
        export { LockBusyFilter, Locked, LocksModule, Once } from "ipc-mutex/nestjs"
        export { createServer } from "ipc-mutex/testing"`)
    return await import(pathToFileURL(file))
}

function decorate ({ prototype }, key, decorator) {
    Object.defineProperty(prototype, key, Reflect.decorate([ decorator ], prototype, key, Object.getOwnPropertyDescriptor(prototype, key)))
}

for (const version of [ 10, 11, 12 ])
    for (const place of [ "first", "last" ])
        test(`NestJS ${version}, LocksModule ${place}: no job of BullMQ fails at the shutdown`, async (t) => {
            const { BullModule, Locked, LocksModule, Module, NestFactory, Processor, WorkerHost, getQueueToken } = await load(version)
            const server = await redis(t), stopping = deferred(), outcomes = []
            let begun = 0
            // The jobs ask for their locks only once their worker is closing, which is the latest that they can.
            class Payments extends WorkerHost {
                async process (job) {
                    begun++
                    await stopping.promise
                    await waitFor(() => this.worker.closing !== undefined)
                    await this.pay(job.id).then(() => outcomes.push("paid"), (error) => outcomes.push(error.code))
                }

                async pay () {}

                onModuleDestroy () {
                    stopping.resolve()
                }
            }
            decorate(Payments, "pay", Locked((id) => `order:${id}`))
            Processor("payments", { concurrency: 4 })(Payments)
            const bull = [ BullModule.forRoot({ connection: { host: server.host, port: server.port } }), BullModule.registerQueue({ name: "payments" }) ]
            const locks = LocksModule.forRoot({ url: worldOf(server).url("") })
            // NestJS registers the imports of a dynamic module in another order.
            class App {}
            Module({ imports: place === "first" ? [ locks, ...bull ] : [ ...bull, locks ], providers: [ Payments ] })(App)
            const app = await NestFactory.createApplicationContext(App, { logger: false, abortOnError: false })
            try {
                await app.get(getQueueToken("payments")).addBulk(Array.from({ length: JOBS }, () => ({ name: "pay", data: {} })))
                await waitFor(() => begun === 4)
            }
            finally {
                await app.close()
            }
            assert.deepEqual(outcomes, Array(begun).fill("paid"))
            await assert.rejects(app.get(Payments).pay(1), { code: "ERR_CLOSED" })
        })

// The worker has four slots. Its first four jobs run at the signal, and throw at `stopping`.
for (const version of [ 11, 12 ])
    for (const [ mode, rest, title ] of [
        [ "respite", "completed", "a worker finishes the jobs that it takes in the respite" ],
        [ "close", "waiting", "a worker that closes at locks.stopping leaves its backlog, however long the shutdown takes" ]
    ])
        test(`NestJS ${version}, at SIGTERM: ${title}`, onUnix, async (t) => {
            const project = projectWith(`nestjs-${version}`), server = await redis(t), program = join(project, "nestjs-worker.mjs"), long = { timeout: 120_000 }
            copyFileSync(new URL("nestjs-worker.mjs", import.meta.url), program)
            const { Queue } = createRequire(program)("bullmq"), connection = { host: server.host, port: server.port }
            const queue = new Queue("mails", { connection }), ids = Array.from({ length: JOBS }, (_, at) => `mail-${String(at).padStart(2, "0")}`)
            const idsIn = async (state) => (await queue.getJobs(state)).map(({ id }) => id).sort()
            try {
                await queue.addBulk(ids.map((jobId) => ({ name: "send", data: {}, opts: { jobId } })))
                const child = await startChild(t, program, [ JSON.stringify({ mode, connection, url: worldOf(server).url("") }) ])
                await child.message("busy", long)
                process.kill(child.pid, "SIGTERM")
                if (mode === "close")
                    await child.message("closed", long)
                else
                    await waitFor(async () => await queue.getJobCountByTypes("completed", "failed") === JOBS, { ...long, what: "the end of all jobs" })
                await child.send({ name: "answer" })
                await child.exit(long)
                const states = { failed: ids.slice(0, 4), completed: [], waiting: [], active: [], delayed: [], [rest]: ids.slice(4) }
                for (const [ state, expected ] of Object.entries(states))
                    assert.deepEqual(await idsIn(state), expected, state)
                assert.deepEqual([ child.stdout.split("\n").filter(Boolean).sort(), child.stderr ], [ [ "answered", ...states.completed ], "" ])
            }
            finally {
                await queue.close()
            }
        })

// NestJS 10 merges two LocksModules into one.
for (const version of [ 11, 12 ])
    test(`NestJS ${version}: a second LocksModule fails a test's start, and overrideProvider() moves decorators and providers`, async (t) => {
        const { Inject, LockManager, Locked, LocksModule, Test, createServer } = await load(version)
        const server = createServer()
        t.after(() => server.close())
        class Orders {
            constructor (locks) {
                this.locks = locks
            }

            async pay () {
                return this.locks.isHeld("order")
            }
        }
        decorate(Orders, "pay", Locked("order"))
        Inject(LockManager)(Orders, undefined, 0)
        const application = { module: class App {}, imports: [ LocksModule.forRoot({ url: "spm:" }) ], providers: [ Orders ] }

        const twice = await Test.createTestingModule({ imports: [ application, LocksModule.forRoot({ url: server.url }) ] }).compile()
        await assert.rejects(twice.init(), /overrideProvider\(LockManager\)/)

        const locks = new LockManager(server.url)
        const module = await Test.createTestingModule({ imports: [ application ] }).overrideProvider(LockManager).useValue(locks).compile()
        await module.init()
        assert.deepEqual([ await module.get(Orders).pay(), module.get(Orders).locks === locks ], [ true, true ])
        await module.close()
        await assert.rejects(locks.lock("order"), { code: "ERR_CLOSED" })
    })

for (const version of [ 11, 12 ]) {
    test(`NestJS ${version}: no route invites a retry after half of its work, or reports success for a job that the shutdown skips`, async () => {
        const { Controller, LockBusyFilter, LockManager, LocksModule, NestFactory, Once, Post } = await load(version)
        const statuses = {}, runs = []
        class Shop {
            look () { return locks.withLock("stock", { timeout: 1 }, () => {}) }
            pay () { return locks.withLock("order", () => this.look()) }
            async done () { runs.push("done") }
            async due () { runs.push("due") }
            async onModuleDestroy () {
                for (const path of [ "done", "due" ])
                    await post(path)
            }
        }
        for (const key of [ "done", "due" ])
            decorate(Shop, key, Once(key, CENTURY))
        for (const key of [ "look", "pay", "done", "due" ])
            decorate(Shop, key, Post(key))
        Controller()(Shop)
        const root = { module: class App {}, imports: [ LocksModule.forRoot({ url: "spm:", prefix: `${version}:` }) ], controllers: [ Shop ] }
        const app = await NestFactory.create(root, { logger: false, forceCloseConnections: true }), locks = app.get(LockManager)
        await app.useGlobalFilters(new LockBusyFilter()).listen(0, "127.0.0.1")
        const url = await app.getUrl(), stock = await locks.lock("stock")
        const post = async (path) => { statuses[path] = (await fetch(`${url}/${path}`, { method: "POST" })).status }
        try {
            for (const path of [ "look", "pay", "done" ])
                await post(path)
        }
        finally {
            await stock.release()
            await app.close()
        }
        assert.deepEqual([ statuses, runs ], [ { look: 503, pay: 500, done: 201, due: 500 }, [ "done" ] ])
    })

    test(`NestJS ${version}: @Once in onModuleDestroy ${version === 11 ? "skips" : "does not skip"} the later hooks`, async (t) => {
        const { LockManager, LocksModule, NestFactory, Once } = await load(version), onApplicationShutdown = t.mock.fn()
        class Cache {
            async flush () {}
            async onModuleDestroy () { await this.flush() }
            onApplicationShutdown = onApplicationShutdown
        }
        decorate(Cache, "flush", Once("flush", CENTURY))
        const root = { module: class App {}, imports: [ LocksModule.forRoot({ url: "spm:" }) ], providers: [ Cache ] }
        const app = await NestFactory.createApplicationContext(root, { logger: false }), locks = app.get(LockManager)
        t.after(() => locks.close())
        const code = await app.close().catch((error) => error.code)
        assert.deepEqual([ code, onApplicationShutdown.mock.callCount() ], version === 11 ? [ "ERR_CLOSED", 0 ] : [ undefined, 1 ])
    })
}
