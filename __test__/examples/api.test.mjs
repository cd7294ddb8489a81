// docs/reference.md has exactly the members and options of the typings and of real objects, and docs/api.md the errors and warnings of the code.
// reference.test.mjs compares the whole text of the reference with the typings.
import assert from "node:assert/strict"
import { EventEmitter } from "node:events"
import { readFileSync, readdirSync } from "node:fs"
import { join } from "node:path"
import { test } from "node:test"
import { fileURLToPath } from "node:url"
import typescript from "@typescript/typescript6"
import { LockManager, Mutex } from "../../index.mjs"
import { createServer } from "../../lib/testing/index.mjs"

const root = fileURLToPath(new URL("../../", import.meta.url))
const read = (path) => readFileSync(join(root, path), "utf8")
const sorted = (names) => [ ...new Set(names) ].sort()
const captures = (text, pattern) => [ ...text.matchAll(pattern) ].map(([ , captured ]) => captured)

/** The text below a heading of a page, up to the next heading of that level or a higher one. */
function section (heading, path = "docs/reference.md") {
    const text = read(path).replaceAll("\r", ""), start = new RegExp(`^(#+) ${RegExp.escape(heading)}\n`, "m").exec(text)
    assert.ok(start, `${path} has no heading "${heading}"`)
    return text.slice(start.index + start[0].length).split(new RegExp(`^#{1,${start[1].length}} `, "m"))[0]
}

/** The codes in the first cells of the tables below a heading of docs/api.md. */
const listed = (heading) => sorted(captures(section(heading, "docs/api.md"), /^\| `(\w+)` \|/gm))

/** The properties that the text below a heading lists before its first subsection. */
const properties = (heading) => captures(section(heading).split(/^### /m)[0], /^- \*\*`(\w+)\??`\*\*/gm)

const optionsIn = (text) => sorted(captures(/^Options: .*/m.exec(text)?.[0] ?? "", /`(\w+)`/g))

/** The section that has the methods and examples of a type. */
const home = (type) => section(type === "TestServer" ? "Testing" : type)

/** The methods of a type, each with its options and its text. A plain function, such as createServer(), is no method. */
function methods (type) {
    return home(type).split(/^### /m).slice(1).flatMap((text) => {
        const [ , isConstructor, method ] = /^(?:(new) \w+|\w+\.(\w+))\(\)\n/.exec(text) ?? []
        return isConstructor || method ? [ { name: method ?? "constructor", options: optionsIn(text), text } ] : []
    })
}

/** The properties and methods that the page gives a type, each with its options. */
const documented = (type) =>
    Object.fromEntries([ ...properties(type).map((name) => [ name, [] ]), ...methods(type).map(({ name, options }) => [ name, options ]) ])

/** The sections for entries that export only functions, each with its typings. */
const ENTRIES = { Shutdown: "lib/adapters/shutdown/index.d.ts", Prometheus: "lib/adapters/prometheus/index.d.ts" }

const typings = [ "index.d.ts", "lib/testing/index.d.ts", ...Object.values(ENTRIES) ].map((path) => join(root, path))
const program = typescript.createProgram(typings, { lib: [ "lib.es5.d.ts" ], types: [], noResolve: true })
const checker = program.getTypeChecker()
const statements = typings.flatMap((path) => program.getSourceFile(path).statements)
    .flatMap((node) => typescript.isModuleDeclaration(node) ? node.body.statements : [ node ])
const declaration = (name) => statements.find((node) => node.name?.text === name)
const parameter = (member, name) => member.parameters?.find((each) => each.name.text === name)
const propertiesOf = (type) => type.isUnion() ? type.types.flatMap(propertiesOf) : type.getProperties().map(({ name }) => name)

/** The members of a class or interface, each with the options of all its overloads. Leaves out symbols and the methods for events. */
function declared (type) {
    const members = {}
    for (const member of declaration(type).members) {
        const name = typescript.isConstructorDeclaration(member) ? "constructor" : member.name.text
        if (name === undefined || parameter(member, "event"))
            continue
        const options = parameter(member, "options")
        const earlier = Object.hasOwn(members, name) ? members[name] : []
        members[name] = sorted([ ...earlier, ...options ? propertiesOf(checker.getTypeAtLocation(options)) : [] ])
    }
    return members
}

/** The JavaScript and Rust below a folder, without tests. */
function source (folder) {
    return readdirSync(join(root, folder), { withFileTypes: true }).filter(({ name }) => !name.startsWith("tests")).map((entry) => {
        const path = join(folder, entry.name)
        return entry.isDirectory() ? source(path) : /\.(js|rs)$/.test(path) ? read(path) : ""
    }).join("\n")
}

const TYPES = [ "LockManager", "Mutex", "Semaphore", "Lock", "LockSet", "Term", "Reservation", "ReservationSet", "TestServer" ]

for (const type of TYPES)
    test(`${type}: the page has the members and options of the typings`, () => assert.deepEqual(documented(type), declared(type)))

test("each method has a signature and a text, and an example of its type calls it", () => {
    const call = (type, name) => name === "constructor" ? `new ${type}(` : `.${name}(`
    for (const type of TYPES) {
        const examples = captures(home(type), /^```js\n([^]*?)^```$/gm).join("")
        for (const { name, text } of methods(type)) {
            const [ , signature, prose ] = /^```typescript\n([^`]*)```\n\n(.*)/m.exec(text) ?? []
            assert.ok(signature?.replace("<T>(", "(").includes(call(type, name)), `${type}: the signature of ${name}`)
            assert.match(prose, /^(?!Options: |```)./, `${type}: the text of ${name}`)
            assert.ok(examples.includes(call(type, name)), `${type}: an example of ${name}`)
        }
    }
})

for (const [ heading, path ] of Object.entries(ENTRIES))
    test(`${heading}: the page has the functions, parameters and options of the typings`, () => {
        const functions = program.getSourceFile(join(root, path)).statements.filter(typescript.isFunctionDeclaration)
        assert.deepEqual(captures(section(heading), /^### (\w+)\(\)$/gm), functions.map(({ name }) => name.text))
        for (const each of functions) {
            const text = section(`${each.name.text}()`), options = parameter(each, "options")
            assert.deepEqual(/^```typescript\n(.*)/m.exec(text)[1].match(/^\w+|(?<=\(|, )\w+/g), [ each, ...each.parameters ].map(({ name }) => name.text))
            assert.deepEqual(optionsIn(text), sorted(options ? propertiesOf(checker.getNonNullableType(checker.getTypeAtLocation(options))) : []))
        }
    })

test("fromRedis() refuses the option table, as the page says", async () => {
    assert.match(section("LockManager.fromRedis()"), /^- Throws .*`table`/m)
    const { default: Redis } = await import("ioredis")
    assert.throws(() => LockManager.fromRedis(new Redis({ lazyConnect: true }), { table: true }), /table/)
})

test("each option links to the type that explains it", () => {
    const page = read("docs/reference.md"), headings = captures(page, /^### (\w+)\r?$/gm)
    const links = captures(page, /^Options: (.*)/gm).flatMap((line) => [ ...line.matchAll(/\[`(\w+)`\]\(#(\w+)\)/g) ])
    assert.ok(links.length > 100)
    for (const [ , option, anchor ] of links) {
        const text = section(headings.find((heading) => heading.toLowerCase() === anchor))
        assert.match(text, new RegExp(`^- \\*\\*\`${option}\\??\`\\*\\* \\(.*\\): \\S`, "m"), `${option} in #${anchor}`)
    }
})

test("the page has the events, and the properties of a query's entries", () => {
    const inTypings = (type) => sorted(propertiesOf(checker.getTypeAtLocation(declaration(type))))
    assert.deepEqual(sorted(properties("Events")), inTypings("Events"))
    assert.deepEqual(sorted([ "LockInfo", "NamedLockInfo" ].flatMap(properties)), inTypings("NamedLockInfo"))
})

test("real objects have the members of the page, and no other methods", async (t) => {
    const server = createServer(), locks = new LockManager(server.url)
    t.after(() => locks.close().then(() => server.close()))
    const objects = {
        LockManager: locks,
        Mutex: new Mutex("spm:api"),
        Semaphore: locks.semaphore("a", { permits: 1 }),
        Lock: await locks.lock("a"),
        LockSet: await locks.lock([ "b", "c" ]),
        Term: await locks.lead("d", (term) => term),
        Reservation: await locks.reserve("e", 60_000),
        ReservationSet: await locks.tryReserve([ "f", "g" ], 60_000),
        TestServer: server
    }
    for (const [ type, object ] of Object.entries(objects)) {
        const members = Object.keys(documented(type))
        assert.deepEqual(members.filter((name) => !(name in object) && typeof object.constructor[name] !== "function"), [], type)
        const actual = [ object, Object.getPrototypeOf(object) ].flatMap(Object.getOwnPropertyNames)
            .filter((name) => typeof object[name] === "function" && !(name in EventEmitter.prototype) && name !== "toJSON")
        assert.deepEqual(actual.filter((name) => !members.includes(name)), [], type)
    }
})

test("the page has the error codes of the typings and the code", () => {
    // The package only receives these, from Node.js and axios.
    const foreign = [ "ERR_ACCESS_DENIED", "ERR_CANCELED", "ERR_DLOPEN_DISABLED", "ERR_PARSE_ARGS" ]
    const codes = captures(read("index.d.ts") + source("lib") + source("src") + source("crates"), /"(ERR_\w+)"/g)
    assert.deepEqual(listed("Errors"), sorted(codes).filter((code) => !foreign.includes(code)))
})

test("the page has the warnings of the code", () => {
    const whole = captures(source("lib") + source("crates/backend/src/url"), /"(IPC_MUTEX_\w+)"/g).filter((name) => name !== "IPC_MUTEX_NODE_OPTIONS")
    // A store's warning gets its prefix in lib/addon/port.js.
    const ofStores = captures(source("src") + source("crates"), /\bwarn\w*\(\s*"([A-Z_]+)"/g).map((code) => `IPC_MUTEX_${code}`)
    assert.deepEqual(listed("Warnings"), sorted([ ...whole, ...ofStores ]))
})
