// What `npm run bench` writes into the pages, from made-up measurements of the real scenarios.
import assert from "node:assert/strict"
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { test } from "node:test"
import { compare, noiseOf } from "../../benches/harness/compare.mjs"
import { verdict, writePages } from "../../benches/harness/pages.mjs"
import { FIRST_LOCK, PUBLISHED, STANDBY_IDS } from "../../benches/published.mjs"

const PAGES = [ "README.md", "docs/performance.md", "docs/internals/benchmarks.md", "docs/hand-over.svg" ]
const ROUNDS = { twin: [ 11, 33 ], floor: [ 100, 200 ] }

const scenarios = await Promise.all([ ...PUBLISHED ].map(async ([ id, peers ]) => {
    const [ group, name ] = id.split("/")
    const { metrics, contenders } = (await import(`../../benches/groups/${group}.mjs`)).group.scenarios.find((each) => each.name === name)
    const result = (role, label, rounds) => ({ role, label, values: Object.fromEntries(metrics.map(({ key }) => [ key, rounds ])) })
    const others = contenders.filter(({ role }) => role in ROUNDS).map(({ role, label }) => result(role, label, ROUNDS[role]))
    return { id, metrics, contenders, results: [ result("ours", "ours", [ 10, 30 ]), ...peers.map((label) => result("peer", label, [ 50, 110 ])), ...others ] }
}))
const run = { version: "9.0.0", machine: "a machine", rounds: 2, scenarios }

function copyOfPages (t) {
    const root = mkdtempSync(join(tmpdir(), "ipc-mutex-pages-"))
    t.after(() => rmSync(root, { recursive: true }))
    for (const page of PAGES)
        cpSync(new URL(`../../${page}`, import.meta.url), join(root, page))
    return { root, read: () => PAGES.map((page) => readFileSync(join(root, page), "utf8")) }
}

test("each published scenario has the peers that the page names", () => {
    for (const { id, contenders } of scenarios)
        // fs-ext takes part only once it is compiled.
        for (const peer of PUBLISHED.get(id).filter((label) => label !== "fs-ext"))
            assert.ok(contenders.some(({ role, label }) => role === "peer" && label === peer), `${id} has no ${peer}`)
})

test("a ratio is the quotient of the two figures, lies in its range, and is above 1 if ipc-mutex is better", () => {
    const result = (role, label, rounds) => ({ role, label, values: { value: rounds } })
    const results = [
        result("ours", "", [ 1, 2, 9 ]), result("peer", "large", [ 8, 4, 36 ]), result("peer", "small", [ 2, 1, 3 ]), result("clone", "", [ 1, 2, 9 ])
    ]
    assert.deepEqual(compare({ key: "value", better: "higher" }, results).peers,
        [ { label: "large", value: 16, ratio: 0.25, low: 0.125, high: 0.5 }, { label: "small", value: 2, ratio: 2, low: 0.5, high: 3 } ])
    const { ours, clone, peers } = compare({ key: "value", better: "lower" }, results)
    assert.deepEqual([ ours.value, clone.ratio, peers.map(({ label, ratio }) => [ label, ratio ]) ], [ 4, 1, [ [ "small", 0.5 ], [ "large", 4 ] ] ])
})

test("the route's table says in words who is faster, unless the difference is noise", () => {
    assert.deepEqual([ 0.43, 0.94, 0.96, 1.04, 1.06, 6.2 ].map((ratio) => verdict(ratio, 0.04)),
        [ "2.3× slower", "1.06× slower", "the same", "the same", "1.06× faster", "6.2× faster" ])
    assert.deepEqual([ 0.75, 1 / 0.75 ].map((ratio) => verdict(ratio, 0.3)), [ "1.3× slower", "1.3× faster" ])
})

test("a run writes the tables, the headline and the picture, and leaves the other text", (t) => {
    const { root, read } = copyOfPages(t)
    const prose = () => read().slice(0, 3).map((text) => text.replace(/<!-- figures[^]*?end of figures -->/g, ""))
    const before = prose()
    writePages(root, run)
    const [ readme, performance, benchmarks, picture ] = read()
    assert.match(benchmarks, /\| Redis, one call at a time, with a token \| redis-semaphore, no token \| 20\/s \| 80\/s \| 0\.25 \| 0\.20–0\.27 \|\n/)
    assert.match(benchmarks, /`async \(\) => \{\}` \| pg_advisory_lock \| 20\/s /)
    assert.match(readme, /\| Redis, 32 clients \| pipelined redis-semaphore \| 4\.0× slower \|\n/)
    assert.match(readme, /\| Redis, contended, p99 of the wait \| redis-semaphore \| 4\.0× faster \|\n/)
    assert.doesNotMatch(readme, /\| Redis, 64/)
    assert.match(readme, /\| PostgreSQL table, contended.* @verrou\/core \|[^]*\| PostgreSQL table, contended.* pg_advisory_lock \|/)
    assert.doesNotMatch(performance + benchmarks.split("## Method")[0], /^\| PostgreSQL(?! table| advisory locks)/m)
    assert.match(performance, /!\[.*0\.00002 ms for ipc-mutex, 0\.00008 ms for redis-semaphore.*80 % for redlock 5.*\]\(hand-over\.svg\)/)
    const widths = [ ...picture.matchAll(/<rect x=.* width="(\d+)"/g) ].map(([ , width ]) => Number(width))
    assert.deepEqual(widths.map((width) => width / widths[0]), [ 1, 4, 4, 1, 4, 4 ])
    assert.deepEqual(prose(), before)
    writePages(root, run)
    assert.deepEqual(read(), [ readme, performance, benchmarks, picture ])
})

test("the noise grows with the distance from the twin, and with the scatter of the rounds", () => {
    const noise = (own) => noiseOf({ key: "value" }, [ { role: "ours", values: { value: own } }, { role: "twin", values: { value: [ 8, 8 ] } } ])
    assert.deepEqual([ [ 8, 8 ], [ 7, 7 ], [ 7, 9 ], [ 8, 10 ] ].map(noise), [ 0, 0.125, 0.25, 0.375 ])
})

test("a run of the route leaves the other figures, and each part names its own run", (t) => {
    const { root, read } = copyOfPages(t)
    const later = { ...run, version: "9.1.0", scenarios: scenarios.filter(({ id }) => id.startsWith("route/")) }
    writePages(root, run)
    const expected = read().map((text) => text.replace(/9\.0\.0(?=.* -- route)/, "9.1.0"))
    assert.match(expected[1], /Version 9\.1\.0[^]*\| 20\/s \| 80\/s \| 150\/s \| 0\.25 \| 1\.09× \| 4\.0× slower \| 20 \/ 80 \|[^]*Version 9\.0\.0/)
    for (const runs of [ [ later ], [ run, later ] ]) {
        writePages(root, ...runs)
        assert.deepEqual(read(), expected)
    }
})

test("a run of the standbys writes their table with its version, and nothing else", async (t) => {
    const { root, read } = copyOfPages(t), { group } = await import("../../benches/groups/standbys.mjs")
    const others = () => read().map((text) => text.replace(/-- standbys -->[^]*?end of figures/, "")), before = others()
    const standbys = STANDBY_IDS.map((id) => {
        const count = Number(/\d+$/.exec(id)), { metrics } = group.scenarios.find(({ name }) => id === `standbys/${name}`)
        const values = { share: [ count / 10 ], connections: [ count * 2 ] }
        return { id, metrics, results: [ { role: "floor", values: { share: [ 0.2 ] } }, { role: "ours", values } ] }
    })
    writePages(root, { ...run, scenarios: standbys })
    assert.match(read()[2], /Version 9\.0\.0, measured by `npm run bench -- standbys[^]*\| etcd \| 0\.2 \| 2\.0 \| 20 \| 40 \| 400 \|/)
    assert.deepEqual(others(), before)
    writePages(root, { ...run, version: "9.1.0", scenarios: standbys.filter(({ id }) => id.includes("table")) })
    assert.match(read()[2], /Version 9\.0\.0.* standbys table20 table200 .* version 9\.1\.0[^]*\| etcd \| 0\.2 \| 2\.0 \|/)
})

test("a run of the first lock writes its table, and nothing else", async (t) => {
    const { root, read } = copyOfPages(t), { group } = await import("../../benches/groups/first.mjs")
    const others = () => read().map((text) => text.replace(/-- first -->[^]*?end of figures/, "")), before = others()
    const first = group.scenarios.map(({ name, metrics, contenders }) =>
        ({ id: `first/${name}`, metrics, results: contenders.map(({ role, label }) => ({ role, label, values: { time: [ role === "ours" ? 30 : 20 ] } })) }))
    writePages(root, { ...run, scenarios: first })
    assert.match(read()[1], /Version 9\.0\.0, measured by `npm run bench -- first/)
    for (const { title, peer } of FIRST_LOCK)
        assert.ok(read()[1].includes(`| ${title} | ${peer} | 30 ms | 20 ms |`), title)
    assert.deepEqual(others(), before)
})

test("a run of the CPU times writes their table, and nothing else", (t) => {
    const { root, read } = copyOfPages(t)
    const others = () => read().map((text) => text.replace(/-- cpu -->[^]*?end of figures/, "")), before = others()
    writePages(root, { ...run, scenarios: scenarios.filter(({ id }) => id.startsWith("cpu/")) })
    const [ , performance ] = read()
    assert.match(performance, /Version 9\.0\.0, measured by `npm run bench -- cpu/)
    assert.ok(performance.includes("| A lock under `volatile-lru`, the server alone | pipelined redis-semaphore | 20 ns | 80 ns | 4.0 | 3.7–5.0 |"))
    assert.ok(performance.includes(" idle interruptible holds |  | 20/s |  |  |  |"))
    assert.deepEqual(others(), before)
})

test("a run of some scenarios rewrites only their rows, and the pages name both runs", (t) => {
    const { root, read } = copyOfPages(t), lines = () => read().join("").split("\n"), before = lines()
    const only = (...ids) => ({ ...run, scenarios: scenarios.filter(({ id }) => ids.includes(id)) })
    const runs = [ only("route/busytable"), only("records/mysqlfree") ]
    writePages(root, ...runs)
    const after = lines(), changed = after.filter((text, at) => text !== before[at])
    const rows = changed.filter((text) => text.startsWith("|")), origins = changed.filter((text) => !rows.includes(text))
    assert.deepEqual(rows.map((text) => text.split(",")[0]), [ ...Array(7).fill("| PostgreSQL table"), "| MariaDB" ])
    assert.match(origins.join("\n"), /^Version [^9].* route busytable --rounds 2.* 9\.0\.0.*\nVersion [^9].* records mysqlfree --rounds 2.*$/)
    writePages(root, ...runs)
    assert.deepEqual(lines(), after)

    assert.throws(() => writePages(root, only("route/ontable")), /route\/onspm was not measured/)
    writeFileSync(join(root, "README.md"), read()[0].replace("| Redis, 32 clients", "| Another row"))
    assert.throws(() => writePages(root, ...runs), /has other rows/)
})

test("the README has the best and the worst row of the PostgreSQL table", (t) => {
    const [ readme, performance ] = copyOfPages(t).read()
    const rows = performance.match(/^\| PostgreSQL table.*/gm).map((text) => text.split(" | ")).sort((one, other) => one[5] - other[5])
    for (const { 0: title, 1: peer, 7: words } of [ rows[0], rows.at(-1) ])
        assert.ok(readme.includes(`${title.replace(", with a token", "")} | ${peer} | ${words} |`),
            `make a headline in benches/published.mjs of ${title} | ${peer}`)
})

test("each ratio of the README is that of the page on performance", (t) => {
    const [ readme, performance ] = copyOfPages(t).read()
    const ratios = performance.split("\n").map((text) => text.replace(", with a token", "").split(" | ")).map((row) => `${row[0]} | ${row[1]} | ${row[7]} |`)
    const rows = readme.match(/-- route -->[^]*?end of figures/)[0].match(/^\|.*/gm).slice(2)
    assert.ok(rows.length > 0)
    assert.deepEqual(rows.filter((row) => !ratios.includes(row)), [])
})

test("no page changes if a peer was not measured, or if a page has no place for the figures", (t) => {
    const { root, read } = copyOfPages(t)
    writeFileSync(join(root, "README.md"), "# Title\n")
    const before = read()
    const alone = scenarios.map((scenario) => ({ ...scenario, results: scenario.results.slice(0, 1) }))
    assert.throws(() => writePages(root, { ...run, scenarios: alone }), /was measured without async-lock/)
    assert.throws(() => writePages(root, run), /README\.md needs the lines/)
    assert.deepEqual(read(), before)
})
