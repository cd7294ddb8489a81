// Every block of JavaScript or TypeScript in the README and the pages is a program that works and prints what it says, and every link leads somewhere.
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join, posix } from "node:path"
import typescript from "@typescript/typescript6"
import { LockManager } from "../../index.mjs"
import { npmPack } from "../../scripts/pack.mjs"
import { startChild } from "../support/children.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { servers } from "../support/servers.mjs"
import { blocks, filesIn, page, pagesIn, root, whole } from "./blocks.mjs"
import { statementsOf } from "./fences.mjs"
import { runs } from "./prints.mjs"

watchLeaks()

const MANUAL = pagesIn("docs")
const PAGES = [ "README.md", ...MANUAL, ...pagesIn("docs/internals") ]
/** What npm packs: what a user has. */
const PACKED = npmPack([ "--dry-run" ], root).files.map(({ path }) => path)
/** Pages that only the repository has, and may link to all of it. */
const UNPACKED = [ "CONTRIBUTING.md", "SECURITY.md" ]

const place = mkdtempSync(join(tmpdir(), "ipc-mutex-readme-"))
after(() => rmSync(place, { recursive: true, force: true }))
mkdirSync(join(place, "node_modules"))
symlinkSync(root, join(place, "node_modules", "ipc-mutex"), "junction")
for (const name of [ "@nestjs", "croner", "ioredis", "pg", "prom-client" ])
    symlinkSync(join(root, "node_modules", name), join(place, "node_modules", name), "junction")

const programs = PAGES.flatMap((path) => blocks(path, [ "js", "ts" ]))
const isUsed = (store) => [ "redis", "pgsql" ].includes(store) || programs.some(({ code }) => code.includes(`rpm+${store}://`))
const running = Object.fromEntries(await Promise.all(Object.keys(servers).filter(isUsed).map(async (name) => [ name, await servers[name](after) ])))
await running.pgsql.admin.query("GRANT CREATE ON DATABASE template1 TO PUBLIC")
// The programs share one database. The first use of a plain URL would be refused while another program has advisory locks there.
const firstUse = new LockManager(running.pgsql.url("", { ttl: 60, connect_timeout: 60 }, { database: "template1" }), { table: true })
await firstUse.withLock("first use", () => {})
await firstUse.close()

const SERVER_URL = new RegExp(`rpm\\+(${Object.keys(servers).join("|")})://[^"\`\\s]+`, "g")

/** With the private servers' URLs in place of those of servers that the reader has. */
function withServers (code) {
    return code.replace(SERVER_URL, (url, name) => {
        const { pathname, searchParams } = new URL(url)
        // so that no machine is too slow
        return running[name].url(decodeURI(pathname.split("/").at(-1)), { ttl: 30, connect_timeout: 30, ...Object.fromEntries(searchParams) })
    }).replace(/"((redis|postgres):\/\/[^"]+)"/g, (_, url, scheme) => {
        const { pathname, searchParams } = new URL(url)
        const query = new URLSearchParams({ ttl: 30, connect_timeout: 30, ...Object.fromEntries(searchParams) })
        if (scheme === "redis")
            return `"redis://${running.redis.host}:${running.redis.port}${pathname}?${query}"`
        const { user, password, host, port } = running.pgsql.address()
        return `"postgres://${encodeURIComponent(user)}${password === undefined ? "" : `:${encodeURIComponent(password)}`}@${host}:${port}/template1?${query}"`
    })
}

function javascript ({ language, code }) {
    if (language === "js")
        return code
    const { ES2022, ESNext } = typescript.ScriptTarget
    const compilerOptions = { target: ES2022, module: ESNext, experimentalDecorators: true, emitDecoratorMetadata: true }
    return typescript.transpileModule(code, { compilerOptions, fileName: "block.mts" }).outputText
}

/** A new folder with the blocks of a page that have a file name. */
function folderWithFiles (path) {
    const folder = mkdtempSync(join(place, "block-"))
    for (const { file, code } of blocks(path, [ "js" ]).filter((block) => block.file !== undefined)) {
        mkdirSync(dirname(join(folder, file)), { recursive: true })
        writeFileSync(join(folder, file), code)
    }
    return folder
}

for (const path of PAGES)
    for (const block of blocks(path, [ "js", "ts" ]).filter(({ file }) => file === undefined))
        test(`${path}, line ${block.line}: the block runs`, async (t) => {
            const folder = folderWithFiles(path)
            const file = join(folder, `block.${/\brequire\(/.test(block.code.replace(/\/\/.*/g, "")) ? "cjs" : "mjs"}`)
            writeFileSync(file, withServers(javascript({ ...block, code: whole(path, block.code) })))
            await runs(t, file, block.code, [], { cwd: folder })
        })

test("the module for OpenTelemetry records spans below the caller's, and metrics", async (t) => {
    const path = "__test__/examples/spans.mjs"
    await runs(t, join(root, path), page(path))
})

const NODE_CRON = "examples/node-cron/main.mjs"
test(`${NODE_CRON} runs`, async (t) => {
    await runs(t, join(root, NODE_CRON), page(NODE_CRON), [ running.redis.url("", { ttl: 30, connect_timeout: 30 }) ])
})

test("the manual's unit test passes", async (t) => {
    const child = await startChild(t, join(folderWithFiles("docs/unit-tests.md"), "locks.test.mjs"))
    await child.success({ timeout: 120_000 })
})

test("the manual's test on a real server passes", async (t) => {
    const env = { REDIS_URL: `redis://${running.redis.host}:${running.redis.port}?grace=0&ttl=30&connect_timeout=30` }
    const child = await startChild(t, join(folderWithFiles("docs/unit-tests.md"), "redis.test.mjs"), [], { env })
    await child.success({ timeout: 120_000 })
})

test("the page on fencing shows the function and the statements of the recipe", () => {
    const { code } = blocks("docs/fencing.md", [ "javascript" ]).find((block) => block.code.includes("changeBalance"))
    assert.ok(page("examples/recipes/fenced.mjs").replace(/\/\*\* @type \S+ \*\/ \((.*)\)/, "$1").endsWith(code))
    for (const statement of [ "PostgreSQL", "MySQL" ].flatMap(statementsOf))
        assert.ok(page("examples/recipes/accounts.mjs").includes(`"${statement.slice(0, -1)}"`), statement)
})

test("the guide teaches by programs", () => {
    const pages = [ "guide", "jobs", "shared-locks", "nested-calls", "reservations" ]
    assert.ok(pages.flatMap((name) => blocks(`docs/${name}.md`, [ "js", "ts" ])).length >= 10)
})

test("only the pages on migration, upgrading and formats name an earlier release", () => {
    const { version } = JSON.parse(page("package.json"))
    const released = page("CHANGELOG.md").match(/(?<=^## \[?)\d+\.\d+\.\d+/gm).filter((each) => each !== version)
    assert.ok(released.length > 0)
    const numbers = [ "1.1.2", "1.x", "2.8.0", "2.12.0", ...released ].join("|").replaceAll(".", "\\.")
    // Any page may name "version 1", for its contract.
    const earlier = new RegExp(`(?<![\\d.])(${numbers})(?!\\.?\\d)|\\b(alpha|beta)\\.\\d|\\b[Vv]ersion [23]\\b(?!\\.)|only an earl(y|ier) release`)
    const allowed = [ "docs/migration.md", "docs/upgrading.md", "docs/internals/formats.md" ]
    // Generated figures name the release that was measured.
    const linesOf = (path) => page(path).replace(/<!-- figures[^]*?end of figures -->/g, "").split("\n").map((line) => `${path}: ${line}`)
    const lines = PAGES.filter((path) => !allowed.includes(path)).flatMap(linesOf)
    assert.deepEqual(lines.filter((line) => earlier.test(line)), [])
    assert.match(page("docs/migration.md"), earlier)
})

test("a manager accepts the URLs in plain blocks", () => {
    const urls = PAGES.flatMap((path) => blocks(path, [ "text" ])).flatMap(({ code }) => code.match(/^[a-z+]+:[^<\s]*$/gm) ?? [])
    assert.ok(urls.length >= 7)
    for (const url of urls)
        new LockManager(url)
})

test("the page of URLs has every parameter that a URL may have", () => {
    const schemes = [ ...page("crates/runtime/src/stores.rs").matchAll(/ipc_mutex_(\w+)([\w:]*)::STORE/g) ]
        .map(([ , store, module ]) => `crates/${store}/src/scheme${module.replaceAll("::", "/")}.rs`)
    const known = [ "crates/backend/src/url/query.rs", ...schemes ].map((path) => page(path).match(/(?:PARAMETERS: .* =|parameters:) &\[([^\]]*)\]/)?.[1]).join()
    assert.match(known, /"ttl"[^]*"lock_key"/)
    for (const [ , name ] of known.matchAll(/"(\w+)"/g))
        assert.match(page("docs/url.md"), new RegExp("`([^`]*&)?" + name + "[`=]"), name)
})

/** What GitHub makes of a heading. */
const anchor = (heading) => heading.toLowerCase().replace(/[^\p{L}\p{N}\s_-]/gu, "").trim().replace(/\s/g, "-")

/** The anchors of a page. */
const anchors = (path) => [ ...page(path).matchAll(/^#+ (.*)$/gm) ].map(([ , heading ]) => anchor(heading))

/** What is wrong with the links of page `path`, where `has` tells which files its reader has. */
function broken (path, has) {
    const text = page(path).replace(/^```[^]*?^```$/gm, "").replace(/`[^`\n]*`/g, "")
    return [ ...text.matchAll(/\]\(([^)\s]+)\)/g) ].map(([ , target ]) => target).filter((target) => !/^https?:/.test(target)).flatMap((target) => {
        const [ file, fragment ] = target.split("#")
        const to = file === "" ? path : posix.join(posix.dirname(path), file)
        if (!has(to))
            return [ `${target} is not there` ]
        return fragment === undefined || anchors(to).includes(fragment) ? [] : [ `${to} has no heading for #${fragment}` ]
    })
}

for (const path of PACKED.filter((file) => file.endsWith(".md")))
    test(`${path}: every link leads to a file that is packed`, () => assert.deepEqual(broken(path, (file) => PACKED.includes(file)), []))

for (const path of UNPACKED)
    test(`${path}: every link leads somewhere`, () => assert.deepEqual(broken(path, (file) => existsSync(join(root, file))), []))

test("every page and heading that the code names is packed", () => {
    const code = [ "index.d.ts", ...[ "lib", "crates", "src", "examples" ].flatMap(filesIn) ].filter((path) => /\.([cm]?[jt]s|rs)$/.test(path))
    const current = code.flatMap((path) => page(path).match(/(?<![\w/-])docs\/[\w/-]+\.md(#[\w-]+)?/g) ?? [])
    assert.ok(current.length > 0)
    for (const link of new Set(current)) {
        const [ file, fragment ] = link.split("#")
        assert.ok(PACKED.includes(file) && (fragment === undefined || anchors(file).includes(fragment)), link)
    }
})

test("every page can be reached from the README", () => {
    const reached = new Set([ "README.md" ])
    for (const path of reached)
        for (const [ , target ] of page(path).matchAll(/\]\(([^)\s#]+\.md)/g))
            if (!/^https?:/.test(target))
                reached.add(posix.join(posix.dirname(path), target))
    assert.deepEqual(PACKED.filter((file) => file.endsWith(".md") && !reached.has(file)), [])
})
