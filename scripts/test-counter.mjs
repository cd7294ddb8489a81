// A reporter of node:test that counts, and keeps what failed and why: one line of JSON whenever a test begins or ends, so that
// the last line of a file that was ended half-way still says what came before, and what was running.
// A file that comes to its end adds a line with its CPU time.
import { cpuTime } from "./costs.mjs"

/** Suites are not tests; their own failure is that of a test or a hook in them, and a hook's failure counts. */
export default async function * count (source) {
    const sum = { passed: 0, failed: 0, forgiven: 0, skipped: [], failures: [], running: [] }
    for await (const { type, data } of source) {
        if (type === "test:dequeue") {
            sum.running.push(data.name)
            yield `${JSON.stringify(sum)}\n`
        }
        // See __test__/support/stalls.mjs.
        if (type === "test:diagnostic" && data.message.startsWith("forgiven round: ")) {
            sum.forgiven++
            yield `${JSON.stringify(sum)}\n`
        }
        if (type !== "test:pass" && type !== "test:fail")
            continue
        if (sum.running.includes(data.name))
            sum.running.splice(sum.running.indexOf(data.name), 1)
        const suite = data.details?.type === "suite"
        if (type === "test:fail") {
            const ownFault = data.details?.error?.failureType !== "subtestsFailed"
            if (!ownFault)
                continue
            sum.failed++
            sum.failures.push({ name: data.name, reason: reasonOf(data.details?.error) })
        }
        else if (data.skip !== undefined || data.todo !== undefined)
            sum.skipped.push(`${data.name} (${data.skip ?? data.todo})`)
        else if (suite)
            continue
        else
            sum.passed++
        yield `${JSON.stringify(sum)}\n`
    }
    yield `${JSON.stringify({ ...sum, cpu: cpuTime() })}\n`
}

/** What the test's own error says; node:test wraps it in one of its own. */
function reasonOf (error) {
    const own = error?.cause ?? error
    return String(own?.message ?? own ?? "no reason given")
}
