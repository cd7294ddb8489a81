// @ts-check
"use strict"

/*
 * ipc-mutex/prometheus. index.d.ts documents it. Loading it subscribes to nothing, and needs no addon.
 *
 * options.js reads the arguments. activity.js listens to the thread's locks. metrics.js has the metrics of one registry, and named.js those among
 * them whose label is the name of a leader or job.
 */

const { Activity } = require("./activity.js")
const { Metrics } = require("./metrics.js")
const { readArguments } = require("./options.js")

/**
 * The key of the one `Meter` on `process`. All copies of the package use the first copy's meter, because separate meters would each count every call.
 * So other releases call this release's `measure()`, and its arguments must stay compatible.
 */
const METER = Symbol.for("ipc-mutex: measures locks")

/** The metrics of all registries in this thread. */
class Meter {
    #activity = new Activity()
    /** @type {WeakMap<object, Metrics>} by registry */
    #metrics = new WeakMap()

    /**
     * @param {import("./index.js").PromClient} client
     * @param {import("./index.js").PromRegistry} registry
     * @param {import("./options.js").Expected} expected
     */
    measure (client, registry, expected) {
        const earlier = this.#metrics.get(registry)
        if (earlier?.isRegistered)
            return earlier.expect(expected)
        // Earlier metrics may exist but be incomplete, as after the application has cleared its registry. All are then replaced.
        // The new ones subscribe before the earlier ones unsubscribe, because `Activity` forgets the present holds when its last listener leaves.
        earlier?.unregister()
        const metrics = new Metrics(client, registry, this.#activity)
        earlier?.end()
        this.#metrics.set(registry, metrics)
        return metrics.expect(expected)
    }
}

/** @type {typeof import("./index.js").measureLocks} */
function measureLocks (client, options) {
    const { registry, expected } = readArguments(client, options)
    const meter = /** @type {{ [METER]?: Meter }} */ (process)[METER] ??= new Meter()
    return meter.measure(client, registry, expected)
}

module.exports = { measureLocks }
