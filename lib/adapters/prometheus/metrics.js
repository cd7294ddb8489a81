// @ts-check
"use strict"

/*
 * The metrics in one registry. The metrics of waits and holds have no label for the lock's name: an application with one lock per database record
 * would get one time series per record.
 *
 * prom-client's `clusterMetrics()` adds up the workers' values by default. That suits counts, so each gauge that is no count names its `aggregator`.
 */

const { NamedMetrics } = require("./named.js")

/** @typedef {import("./options.js").Expected} Expected */
/** @typedef {(kind: "Counter" | "Gauge" | "Histogram", name: string, help: string, more?: object) => any} Create makes a metric of prom-client */

const DURATIONS = { labelNames: [ "model", "mode", "outcome" ], buckets: [ 0.001, 0.01, 0.1, 1, 10, 60 ] }

/**
 * The label `outcome` for an error: the code of a `MutexError`, or "aborted". An aborted call fails with the signal's reason, which can be any value,
 * even one whose getters throw. The class is recognized by its name, because the error may come from another copy of the package.
 * @param {any} error
 */
function codeOf (error) {
    try {
        return error?.name === "MutexError" ? error.code : "aborted"
    }
    catch {
        return "aborted"
    }
}

class Metrics {
    #registry
    /** @type {Map<string, unknown>} the metrics by their original names. A metric's own `name` will not do: an OpenMetrics registry changes it for counters */
    #all = new Map()
    /** @type {Map<string, Expected>} the calls of `measureLocks()` that are in effect, by prefix */
    #expected = new Map()
    #waits
    #holds
    #losses
    #stopListening

    /**
     * @param {import("./index.js").PromClient} client
     * @param {import("./index.js").PromRegistry} registry
     * @param {import("./activity.js").Activity} activity
     */
    constructor (client, registry, activity) {
        /** @type {Create} */
        const create = (kind, suffix, help, more) => {
            const name = `ipc_mutex_${suffix}`, metric = new client[kind]({ name, help, registers: [ registry ], ...more })
            this.#all.set(name, metric)
            return metric
        }
        this.#registry = registry
        this.#waits = create("Histogram", "wait_seconds", "time from a call to its answer", DURATIONS)
        this.#holds = create("Histogram", "hold_seconds", "time for which a lock was held", DURATIONS)
        const waiting = create("Gauge", "waiting", "calls that wait for a lock now", {
            labelNames: [ "model", "mode" ],
            collect () {
                for (const { labels, count } of activity.waiters)
                    waiting.set(labels, count)
            }
        })
        // This counter has no labels, so it is exported as 0 from the start. That lets Prometheus's increase() see the first loss.
        this.#losses = create("Counter", "lost_holds_total", "holds that ended before their release")
        this.named = new NamedMetrics(create, activity)
        const oldest = create("Gauge", "oldest_hold_seconds", "age of the oldest hold, without terms of lead()", {
            aggregator: "max",
            collect: () => oldest.set(activity.ageOfOldestHold)
        })
        this.#stopListening = activity.listen(this)
    }

    get isRegistered () {
        return [ ...this.#all ].every(([ name, metric ]) => this.#registry.getSingleMetric(name) === metric)
    }

    /**
     * Applies a call of `measureLocks()`. Its leaders and jobs replace those of an earlier call with the same prefix.
     * @param {Expected} expected
     * @returns {() => void} undoes this call, unless it was replaced
     */
    expect (expected) {
        this.named.list([ ...this.#expected.set(expected.prefix, expected).values() ])
        return () => {
            if (this.#expected.get(expected.prefix) !== expected)
                return
            this.#expected.delete(expected.prefix)
            this.named.list([ ...this.#expected.values() ])
            if (this.#expected.size === 0)
                this.end()
        }
    }

    unregister () {
        for (const [ name, metric ] of this.#all)
            if (this.#registry.getSingleMetric(name) === metric)
                this.#registry.removeSingleMetric(name)
    }

    end () {
        this.#stopListening()
        this.unregister()
    }

    /** @param {{ model: string, mode: string, waitTime: number, granted: boolean, error?: unknown, ahead?: true }} call */
    waitEnded ({ model, mode, waitTime, granted, error, ahead }) {
        const outcome = granted ? "granted" : error === undefined ? "busy" : codeOf(error)
        // `ahead` marks a call for several names that first tries a lock without waiting. If the lock is busy, the call then waits, and only that wait counts.
        if (!(ahead && outcome === "busy"))
            this.#waits.observe({ model, mode, outcome }, waitTime / 1000)
    }

    /** @param {{ model: string, mode: string, holdTime: number, error?: any }} hold */
    holdEnded ({ model, mode, holdTime, error }) {
        this.#holds.observe({ model, mode, outcome: error === undefined ? "released" : codeOf(error) }, holdTime / 1000)
        if (error?.code === "ERR_LOCK_LOST")
            this.#losses.inc()
    }
}

module.exports = { Metrics }
