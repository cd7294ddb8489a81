// Fake timers for the package's fixed periods, which count real time even on a test server with `fakeTimers`.
import { REAL_TIME } from "../../lib/host/clock.js"

const { setImmediate } = globalThis
const turn = () => new Promise((resolve) => setImmediate(resolve))

/** @returns {(ms: number) => Promise<void>} lets so many milliseconds pass */
export function fakeRealTime (t) {
    t.mock.timers.enable({ apis: [ "setTimeout", "Date" ], now: Date.now() })
    t.mock.method(REAL_TIME, "setTimeout", (...args) => setTimeout(...args))
    t.mock.method(REAL_TIME, "clearTimeout", (timer) => clearTimeout(timer))
    return (ms) => turn().then(() => t.mock.timers.tick(ms)).then(turn)
}
