// Spans and metrics of all waits and holds. Copy this module, and import it after you have set up the SDK, before the program takes locks.
//
//     npm install @opentelemetry/api
import { SpanStatusCode, metrics, trace } from "@opentelemetry/api"
import { subscribe } from "node:diagnostics_channel"

const tracer = trace.getTracer("ipc-mutex")
const meter = metrics.getMeter("ipc-mutex")
const spans = new WeakMap()

/** @typedef {import("ipc-mutex").AcquireMessage & import("ipc-mutex").HoldMessage} Message */

for (const kind of [ "acquire", "hold" ]) {
    const histogram = meter.createHistogram(`ipc_mutex.${kind}.duration`, { unit: "ms" })
    subscribe(`tracing:ipc-mutex:${kind}:start`, (data) => {
        const message = /** @type {Message} */ (data)
        const { id, model, mode } = message
        const attributes = { "lock.id": id, "lock.model": model, "lock.mode": mode }
        spans.set(message, tracer.startSpan(`ipc-mutex ${kind}`, { attributes }))
    })
    subscribe(`tracing:ipc-mutex:${kind}:asyncEnd`, (data) => {
        const message = /** @type {Message} */ (data)
        const { model, mode, granted, error, waitTime, holdTime } = message
        const span = spans.get(message)
        /** @type {import("@opentelemetry/api").Attributes} */
        const attributes = { "lock.model": model, "lock.mode": mode }
        if (kind === "acquire") {
            attributes["lock.granted"] = granted
            span?.setAttribute("lock.granted", granted)
        }
        if (error) {
            // An aborted call has the signal's reason, which may be anything.
            attributes["error.type"] = error.name === "MutexError" ? error.code : "aborted"
            span?.recordException(error)
            span?.setStatus({ code: SpanStatusCode.ERROR, message: attributes["error.type"] })
        }
        span?.end()
        histogram.record(holdTime ?? waitTime, attributes)
    })
}
