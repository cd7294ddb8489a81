// What a log shows of an error that the package does not throw.
import { test } from "node:test"
import assert from "node:assert/strict"
import { runInNewContext } from "node:vm"
import { LockManager, MutexError } from "../../index.mjs"
import { Background } from "../../lib/adapters/nestjs/background.js"
import { describeFailure } from "../../lib/messages/failure.js"
import { waitFor } from "../support/waiting.mjs"
import { warningsOf } from "../support/warnings.mjs"

const refused = (address) => Object.assign(new Error("connect"), { code: "ECONNREFUSED", address })
const fetchFailed = () => new TypeError("fetch failed", { cause: new AggregateError([ refused("::1"), refused("127.0.0.1") ]) })
const textOf = (error) => Object.values(describeFailure(error)).join("\n")

for (const [ call, code, options, event ] of [
    [ "schedule", "IPC_MUTEX_SCHEDULE", { cron: "0 0 1 1 *", immediately: true }, "failed" ],
    [ "lead", "IPC_MUTEX_LEAD", { retry: true }, "tries again in 1 s" ]
])
    test(`the warning of ${call}() keeps its first line, and has the reason below`, async (t) => {
        for (const [ index, [ thrown, summary, reason ] ] of [
            [ fetchFailed(), "fetch failed", /\[error 2 of 2\]: Error: connect\n[^]*code: "ECONNREFUSED", address: "127.0.0.1"/ ],
            [ { status: 429, error: { text: "no quota" } }, "[object Object]", /\n {2}\{ status: 429, error: \{ text: "no quota" \} \}$/ ],
            [ new MutexError("ERR_AUTH", "refused", "no entry for this host"), "refused", /\n {2}\[cause\]: Error: no entry for this host$/ ]
        ].entries()) {
            const locks = new LockManager("spm:"), warnings = warningsOf(t, code), name = `${call}${index}`
            const running = locks[call](name, options, () => Promise.reject(thrown))
            await waitFor(() => warnings.length > 0)
            await Promise.all([ locks.shutdown(), running ])
            assert.equal(warnings[0].split("\n")[0], `${call}("${name}") ${event}: ${summary}`)
            assert.match(warnings[0], reason)
        }
    })

test("the NestJS adapter logs the causes, and survives a value that cannot become a string", async () => {
    for (const [ thrown, reason ] of [ [ fetchFailed(), /ECONNREFUSED/ ], [ Object.assign(Object.create(null), { status: 429 }), /status: 429/ ] ]) {
        const logged = [], background = new Background({}, { error: (...words) => logged.push(...words) })
        await background.campaign("@Leader", "a", () => {
            void background.stop()
            throw thrown
        })
        assert.match(logged[1], reason)
    }
})

test("an error of another realm, a changed message and a suppressed error keep their reasons", () => {
    assert.match(textOf(runInNewContext("new Error('outer', { cause: new RangeError('inner') })")), /\[cause\]: RangeError: inner\n +at /)
    const changed = new Error("old")
    void changed.stack
    assert.match(textOf(new Error("outer", { cause: Object.assign(changed, { message: "newer words" }) })), /\[cause\]: Error: newer words\n +at /)
    assert.match(textOf(Object.assign(new Error(), { name: "SuppressedError", error: refused("a"), suppressed: refused("b") })), /"a"[^]*"b"/)
})

test("no secret is shown", () => {
    const request = { line: "HUSH" }, response = { status: 401, data: request }
    for (const thrown of [
        Object.assign(new Error("failed"), { sent: request, list: [ "HUSH" ], errors: [ request ] }),
        new Error("failed", { cause: response }),
        new AggregateError([ response ]),
        { status: 500, error: Object.assign(new Error("failed"), request), config: request, body: { headers: request, apiKey: "HUSH" } },
        Object.assign(new Error("failed"), { password: "HUSH", access_token: "HUSH", input: "postgres://app:HUSH/#@db/app" }),
        new Error("failed", { cause: new Error("GET https://HUSH0123456789abcdef@host/?a=1&api_key=HUSH with Bearer HUSH0123456789") }),
        `redis://:${"HUSH".repeat(600)}@host`
    ])
        assert.doesNotMatch(textOf(thrown), /HUSH/)
    assert.equal(describeFailure("GET http://localhost:3000/users/@me").summary, "GET http://localhost:3000/users/@me")
})

test("the first line keeps values whose names only resemble those of secrets", () => {
    for (const message of [ "import failed: authorId=7 session=42 max_tokens=4096, stale token=33", "GET https://git@example.com/a?b=1&authorId=9" ])
        assert.equal(describeFailure(new Error(message)).summary, message)
    assert.doesNotMatch(textOf(new Error("host=db password=HUSH, client_secret=HUSH, api_key=HUSH, access_token=HUSH, GET /?token=HUSH&X-Signature=HUSH")), /HUSH/)
})

test("foreign text begins no line, and steers no terminal", () => {
    const text = "x\nFORGED\r\x1b[2J\x9b\u2028\u202e\n    at FORGED"
    for (const thrown of [ text, new Error(text), { [text]: text, inner: [ text, Symbol(text) ] }, { stack: "FORGED line" },
        new AggregateError([ text, new Error(text) ], text, { cause: { text } }) ]) {
        const { summary, details = "" } = describeFailure(thrown)
        assert.doesNotMatch(summary + details.replaceAll("\n", ""), /[\p{Cc}\u2028\u202e]/u)
        assert.doesNotMatch(details, /^( *at )?FORGED/m)
    }
})

test("a description is bounded, and never throws", () => {
    const { proxy, revoke } = Proxy.revocable({}, {}), cycle = new Error("cycle"), huge = "\0".repeat(1e6)
    const endless = () => ({ get cause () { return endless() } })
    const throwing = Object.defineProperties(new Error(), Object.fromEntries([ "stack", "name", "message", "code", "cause" ].map((name) =>
        [ name, { get: assert.fail, enumerable: true } ])))
    revoke()
    cycle.cause = cycle
    const wide = new AggregateError(Array.from({ length: 100 }, () => Object.assign(new Error(huge), Array(100).fill(huge))), huge)
    for (const thrown of [ undefined, null, 1n, Symbol("s"), proxy, { proxy }, throwing, cycle, endless(), wide, Buffer.alloc(1e7), Array(1e6).fill(huge) ])
        for (const each of [ thrown, new Error("outer", { cause: thrown }) ])
            assert.ok(textOf(each).length < 20_000)
    assert.match(textOf(cycle), /\[cause\]: as above$/)
})
