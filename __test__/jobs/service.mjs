// Three copies of examples/service. A day begins only when the one before is over, so the speed of the machine does not matter.
import { test } from "node:test"
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { once } from "node:events"
import { request } from "node:http"
import { join } from "node:path"
import { accounts } from "../../examples/service/invoices.mjs"
import { manager } from "../support/manager/world.mjs"
import { startChild } from "../support/children.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { onUnix } from "../support/systems.mjs"
import { waitFor } from "../support/waiting.mjs"
import { cutOff, relayed } from "./world.mjs"

const COPY = new URL("./service-copy.mjs", import.meta.url), LONG = { timeout: 180_000 }

const ask = (copy, message = {}) => copy.send(message).then(() => copy.message("state", LONG))

/** Resolves once `copy` has accepted the head of a payment. The function then sends the amount, and resolves to the status and the new total. */
async function beginPayment (copy, account) {
    const port = /started on port (\d+)/.exec(copy.stdout)[1]
    const call = request({ host: "127.0.0.1", port, method: "POST", path: `/payments/${account}`, agent: false, headers: { expect: "100-continue" } })
    const answer = once(call, "response").then(async ([ response ]) => [ response.statusCode, Number(Buffer.concat(await response.toArray())) ])
    await once(call, "continue")
    return () => call.end("1") && answer
}

class Fleet {
    /** With those that have ended. */
    copies = []
    /** Nothing is due on the first. Berlin's clocks change on the 31st. */
    days = [ "2019-03-27" ]
    #t
    #env
    #locks

    constructor (t, locks, env) {
        this.#t     = t
        this.#locks = locks
        this.#env   = { ...env, SHUTDOWN_TIMEOUT: "600000", PORT: "0" }
    }

    get running () {
        return this.copies.filter(({ result }) => result === undefined)
    }

    /** The first group of each match in the output of all copies. */
    said (pattern, stream = "stdout") {
        return this.copies.flatMap((copy) => [ ...copy[stream].matchAll(pattern) ].map(([ , text ]) => text)).sort()
    }

    until (what, condition) {
        return waitFor(condition, { ...LONG, every: 50, what: () => `${what}:\n${this.copies.map(({ stdout, stderr }) => stdout + stderr).join("--\n")}` })
    }

    async start () {
        const copy = await startChild(this.#t, COPY, [ this.days.at(-1) ], { env: this.#env, fairShare: true })
        this.copies.push(copy)
        await this.until("the start", () => /started on port \d+\n/.test(copy.stdout))
    }

    async stop (copy) {
        process.kill(copy.pid, "SIGTERM")
        await this.until("the shutdown", () => copy.stdout.includes("stopping"))
    }

    async beginDay (copies) {
        const day = new Date(Date.parse(this.days.at(-1)) + 86_400_000).toISOString().slice(0, 10)
        this.days.push(day)
        await Promise.all(copies.map((copy) => ask(copy, { day })))
    }

    /** Waits until the job has ended, all copies have the day, and one of them leads. */
    async endDay () {
        const day = this.days.at(-1)
        await this.until(`the job of ${day}`, () => this.said(/^billed (.*)/gm).includes(day))
        for (const copy of this.running)
            await this.until("the end of once()", async () => !(await ask(copy)).isCalling)
        await Promise.all(this.running.map((copy) => ask(copy, { day })))
        await this.until("a leader", async () => {
            const leader = await this.#locks.leader("statistics")
            return this.running.some(({ pid, stdout }) => pid === leader?.pid && stdout.includes("leading"))
        })
    }

    /** Lets `copy` begin the next day's job, and keeps the job waiting for its third account during `event`. */
    async inMidJob (copy, event) {
        const name = `account:${accounts[2]}`
        await this.#locks.withLock(name, async () => {
            await this.beginDay([ copy ])
            await this.until("the third account", async () => (await this.#locks.query()).pending.some((waiter) => waiter.name === name))
            await event()
        })
    }
}

export function service (world) {
    test("the example service runs each night's job once and to its end, through a rolling restart and outages", onUnix, async (t) => {
        const { proxy, url } = world.server === undefined ? world : await relayed(t, world)
        const file = join(lockFolder(t), "invoices"), fleet = new Fleet(t, manager(t, world), { IPC_MUTEX_URL: url(""), INVOICES: file })
        await Promise.all([ fleet.start(), fleet.start(), fleet.start() ])
        await fleet.beginDay(fleet.running)
        await fleet.endDay()

        // Payments of the third account wait for its lock through the restart. Another reaches its lock only when the stopping copy's job is over.
        const payments = [], payAt = (copies) => Promise.all(copies.map(async (copy) => payments.push((await beginPayment(copy, accounts[2]))())))
        for (const copy of fleet.running) {
            const finishPayment = await beginPayment(copy, accounts[2])
            await fleet.inMidJob(copy, async () => {
                await payAt(fleet.running)
                await fleet.stop(copy)
                await fleet.start()
                await payAt(fleet.running.filter((other) => other !== copy))
            })
            await Promise.all(payments)
            await fleet.until("the end of once()", async () => !(await ask(copy)).isCalling)
            payments.push(finishPayment())
            await copy.success(LONG)
            await fleet.endDay()
        }
        const answers = (await Promise.all(payments)).sort(([ , one ], [ , other ]) => one - other)
        assert.deepEqual(answers, Array.from({ length: 21 }, (_, index) => [ 200, index + 1 ]))

        const isDue = async (copy) => !(await ask(copy, { day: fleet.days.at(-1) })).isIdle
        const allCalling = () => Promise.all(fleet.running.map((copy) => fleet.until("a tick", () => isDue(copy))))
        if (proxy !== undefined) {
            await cutOff(proxy, () => fleet.beginDay(fleet.running).then(allCalling))
            await fleet.endDay()
            await fleet.inMidJob(fleet.running[0], () => cutOff(proxy, allCalling))
            await fleet.until("the end of all runs", () => fleet.said(/^billed (.*)/gm).length === fleet.said(/^billing (.*)/gm).length)
            await fleet.endDay()
        }
        await Promise.all(fleet.running.map((copy) => fleet.stop(copy).then(() => copy.success(LONG))))

        // A run that has lost its lock may be repeated once.
        const days = fleet.days.slice(1), isRepeat = (day, index) => world.cutEndsHolds && index === days.length && day === days.at(-1)
        for (const pattern of [ /^billing (.*)/gm, /^billed (.*)/gm ])
            assert.deepEqual(fleet.said(pattern).filter((day, index) => !isRepeat(day, index)), days)
        assert.deepEqual(readFileSync(file, "utf8").trim().split("\n"), days.flatMap((day) => accounts.map((account) => `${day} ${account}`)))
        assert.equal(fleet.said(/^(stopped)$/gm).length, 6)
        assert.deepEqual(fleet.said(/^billing: (\w+)/gm, "stderr"), world.cutEndsHolds ? [ "ERR_LOCK_LOST" ] : [])
    })
}
