// The promise of schedules, checked from outside: each time starts or is reported by its deadline, while the store or an instance has its pattern.
import assert from "node:assert/strict"
import { Pattern } from "../../lib/cron/pattern.js"
import { HOUR, MINUTE, SKEW } from "./simulation.mjs"

/** After the last disturbance. An instance with the pattern may be in its longest backoff; any other instance may sleep for an hour. */
const OWN_DEADLINE = 7 * MINUTE, FOREIGN_DEADLINE = HOUR + OWN_DEADLINE

export const patternOf = ({ cron, timeZone = "UTC" }) => Pattern.of(cron, timeZone)

export class Audit {
    /** The ranges of times that warnings have named. */
    reported = []
    #world
    #seed
    /** Each has a `time`, its `pattern`, and the `witnesses` that knew of it when it came: instances, and the world for the stored plan. */
    #debts = []

    constructor (world, patterns, seed) {
        this.#world = world
        this.#seed  = seed
        patterns.forEach((pattern) => this.#expect(pattern))
        this.#checkDeadlines()
    }

    demand (condition, fault) {
        assert.ok(condition, `history ${this.#seed}: ${fault}`)
    }

    hear (message) {
        const [ , first, last = first ] = /has (?:skipped|left) (\S+Z)(?: to (\S+Z))?/.exec(message) ?? []
        if (first !== undefined)
            this.reported.push([ Date.parse(first), Date.parse(last) ])
    }

    /** An instance has ended, or the store has lost its data. Without an argument, the schedule was removed. */
    forget (witness) {
        this.#debts.forEach(({ witnesses }) => witnesses.delete(witness))
        this.#debts = this.#debts.filter(({ witnesses }) => witness !== undefined && witnesses.size > 0)
    }

    #expect (pattern) {
        const world = this.#world, time = pattern.next(world.now)
        world.setTimeout(() => {
            const { plan } = world, witnesses = new Set(world.serving.filter((copy) => copy.pattern === pattern && copy.since < time))
            // A slow clock may replace the plan just before it sees this time come.
            if (plan !== undefined && patternOf(plan) === pattern && plan.since < time)
                world.setTimeout(() => world.plan && patternOf(world.plan) === pattern && world.plan.since < time && witnesses.add(world), SKEW + 2000)
            this.#debts.push({ time, pattern, witnesses })
            this.#expect(pattern)
        }, time - world.now)
    }

    #checkDeadlines () {
        const world = this.#world, { serving } = world
        if (world.isDown || world.working > 0 || serving.length === 0)
            world.disturb()
        this.#debts = this.#debts.filter(({ time }) => !this.#isSettled(time))
        for (const { time, pattern, witnesses } of this.#debts) {
            // A run that is cut off between its record and its function shows as a failure, and the next run reports it.
            if (world.status?.health === "failing" && Number(world.status.lastRun.period) === time)
                continue
            const deadline = serving.some((copy) => witnesses.has(copy)) ? OWN_DEADLINE : FOREIGN_DEADLINE
            if (witnesses.size > 0 && world.now > Math.max(time, world.disturbedAt) + deadline)
                this.demand(false, `${new Date(time).toJSON()} of ${pattern.cron} is neither started nor reported`)
        }
        if (world.now > world.disturbedAt + FOREIGN_DEADLINE)
            this.demand(world.plan !== undefined, "a lost plan is not repaired")
        world.setTimeout(() => this.#checkDeadlines(), 2 * MINUTE)
    }

    #isSettled (time) {
        return this.#world.claimed.has(time) || this.reported.some(([ first, last ]) => first <= time && time <= last)
    }
}
