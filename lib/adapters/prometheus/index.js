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

/** The first copy of this module serves all others, which would count each call again. Other releases call its `measure()`. */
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
        // The application may have cleared its registry. The new metrics listen first, so that the present holds stay known.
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
