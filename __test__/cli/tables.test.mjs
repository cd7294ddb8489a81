// The listing of locks on a terminal.
import { test } from "node:test"
import assert from "node:assert/strict"
import { jobTables } from "../../lib/cli/job-table.js"
import { lockTable } from "../../lib/cli/lock-table.js"
import { fitted } from "../../lib/cli/screen.js"
import { manager } from "../support/manager/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { onLinux } from "../support/systems.mjs"
import { waitFor } from "../support/waiting.mjs"
import { run, start } from "./programs.mjs"

watchLeaks()
const info = (pid, days = 1, more = {}) => ({ mode: "exclusive", host: "web-1", pid, since: new Date(Date.now() - (days + 0.01) * 86_400_000), ...more })
const entry = (name, held, more = {}) => ({ name, held, pending: [], ...more })
const texts = (lines) => lines.map(({ text }) => text)

test("each name has one row, the longest hold is first, and counts are of processes", () => {
    const permit = (pid, weight) => info(pid, 2, { weight, permits: 5 })
    assert.deepEqual(texts(lockTable([
        entry("both", [ info(1) ]), entry("both", [ permit(1, 1) ], { semaphore: true }),
        entry("old\x1b[2J", [ { mode: "exclusive" } ], { pending: [ {} ] }),
        entry("order", [ info(4711, 9) ], { pending: [ info(1), info(1), info(1, 1, { host: "web-2" }) ] }),
        entry("read", [ info(1, 1, { mode: "shared" }), info(2, 5, { mode: "shared" }) ]),
        entry("uploads", [ permit(1, 2), permit(1, 1), info(2, 3, { weight: 1, permits: 5 }) ], { semaphore: true }),
        entry("cart", [], { reservation: { owner: "ann\n\x07", end: 1, expires: 60_000 } })
    ], 80)), [
        "NAME     KIND          FOR  HOLDER             WAITING",
        "order    lock          9 d  web-1, pid 4711    2 processes",
        "read     shared        5 d  2 processes",
        "uploads  4 of 5        3 d  2 processes",
        "both     lock, 1 of 5  2 d  web-1, pid 1",
        "old?[2J  lock               unknown            1 unknown",
        "cart     reserved           ann ?, 1 min left"
    ])
})

test("a long host gives way to the names, and a name that is too long gets a line of its own", () => {
    const held = [ info(4711, 1, { host: `checkout-${"0".repeat(50)}-x7k2p` }) ], names = [ "a", "b".repeat(30), "c".repeat(200) ]
    const lines = texts(lockTable(names.map((name) => entry(name, held)), 80))
    assert.deepEqual(lines.map((line) => line.split(" ")[0]), [ "NAME", ...names, "" ])
    assert.deepEqual(lines.map((line) => line.length <= 80), [ true, true, true, false, true ])
    assert.match(lines[1], / checkout-…0*-x7k2p, pid 4711$/)
})

test("with a UUID in a name, the columns stay aligned and the name stays whole", () => {
    const name = "shop:tenant:42:order:0b9c7f0e-5a53-4c0e-9d0b-6f1f6c1f2a77", holder = info(4711, 1, { host: "checkout-7d9f8c6b54-x2k9p", label: "web" })
    const run = { state: "succeeded", startedAt: holder.since, endedAt: holder.since, lastSuccess: holder.since, host: holder.host }
    for (const columns of [ 80, 100 ])
        for (const names of [ [ name ], [ name, "short" ] ])
            for (const [ lines, heading, cell ] of [
                [ lockTable(names.map((each) => entry(each, [ holder ], { pending: [ info(1) ] })), columns), "KIND", "lock" ],
                [ jobTables(names.map((each) => ({ name: each, run })), columns), "STATE", "succeeded" ]
            ]) {
                const rows = texts(lines.filter(({ isRow }) => isRow))
                assert.deepEqual(rows.map((row) => row.indexOf(cell)), names.map(() => lines[0].text.indexOf(heading)))
                assert.ok(texts(lines).every((line) => line.length <= columns) && texts(lines).some((line) => line.split(" ")[0] === name))
            }
})

test("a row that wraps takes several lines of the screen", () => {
    const long = "b".repeat(81), lines = [ { text: "NAME" }, ...[ "a", long, "c" ].map((text) => ({ text, isRow: true })) ]
    assert.deepEqual([ 6, 5, 1 ].map((rows) => texts(fitted(lines, { columns: 80, rows }))),
        [ [ "NAME", "a", long, "c" ], [ "NAME", "a", "and 2 more" ], [ "and 3 more" ] ])
})

test("a terminal gets all rows, --watch those that fit, and a pipe the details", onLinux, async (t) => {
    const url = `lpm:?dir=${encodeURIComponent(lockFolder())}`, locks = manager(t, { url: () => url })
    const terminal = (line) => `stty cols 80 rows 10; exec ${line}`
    await Promise.all(Array.from({ length: 60 }, (_, index) => locks.lock(`order:${index}`)))
    for (let call = 0; call < 3; call++)
        locks.lock("order:0").catch(() => {})
    await waitFor(async () => (await locks.query()).pending.length === 3, { timeout: 60_000, what: "the waiters" })
    const shown = async (args, options) => (await run(t, "ipc-mutex", [ "status", url, ...args ], options)).stdout
    assert.match(await shown([], { terminal }), /^NAME .*\r\n(order:.*\r\n){60}$/)
    assert.match(await shown([ "--name", "order:0" ], { terminal }), /^lock "order:0" is held, 1 process waiting\r\n.*TOKEN/)
    assert.match(await shown([]), /^lock "order:0" is held, 3 waiting\n/)
    await start(t, "ipc-mutex", [ "status", "--watch", url ], { terminal }).says(/NAME .*\r\n(order:.*\r\n){7}and 53 more\r\n/)
})

test("the labels of the holders have a column, which shrinks but stays", () => {
    const rows = (name, held) => texts(lockTable([ entry(name, held) ], 80))
    assert.deepEqual(rows("read", [ "web", "web", "cron\x1b" ].map((label, pid) => info(pid, 1, { label }))), [
        "NAME  KIND  FOR  HOLDER       LABEL       WAITING",
        "read  lock  1 d  3 processes  web, cron?"
    ])
    const [ , row ] = rows("n".repeat(35), [ info(1, 1, { host: "notification-service-7d9f8c6b54-x2k9p", label: "the nightly backup" }) ])
    assert.match(row, /^(?=.{80}$).*x2k9p, pid 1 +th…ackup$/)
})

test("the holder gets its room before an empty WAITING, and before the label", () => {
    const holder = info(1, 1, { host: "notification-service-7d9f8c6b54-x2k9p", label: "the nightly backup" })
    const shown = (name, more) => texts(lockTable([ entry(name, [ holder ], more) ], 80)).join("\n")
    assert.match(shown("order:7"), /LABEL\n.* notification-service-7d9f8c6b54-x2k9p, pid 1 +the.*backup$/)
    assert.match(shown("order:7", { pending: [ info(2) ] }), /HOLDER +WAITING\n.* notification-service-7d9f8c6b54-x2k9p, pid 1 +1 process$/)
    const job = { name: "bill", mark: 1000, holder: { ...holder, host: "billing-7d9f8c6b54-x2k9p" } }
    assert.match(jobTables([ job ], 80)[1].text, / billing-7d9f8c6b54-x2k9p, pid 1/)
})

test("the spellings of one host count as one process", () => {
    const pending = [ "b54-x2k9p", "~k9p", "~x2k9p", "~q7z" ].map((end) => info(1, 1, { host: `notification-service-7d9f8c6${end}` }))
    assert.match(lockTable([ entry("order", [ info(2) ], { pending }) ], 80)[1].text, / 2 processes$/)
})
