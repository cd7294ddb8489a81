// What it costs to have the package: time and memory to load it, and its size, as npm installs it.
import { execFileSync } from "node:child_process"
import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { npm, pack } from "../../scripts/pack.mjs"

/**
 * Time of the processor, for nothing here waits and what else the machine does is not to be counted, and memory of one `require` in a
 * fresh process that runs in `folder`: its own, and the parts of files that it shares with other processes. Linux only.
 */
function load (folder, statement) {
    // A file, as programs are: to begin with text of the command line costs Node more of its own code.
    const program = join(folder, "program.js")
    writeFileSync(program, `
        const { readFileSync } = require("node:fs")
        const [ own, files ] = [ /RssAnon:\\s*(\\d+)/, /RssFile:\\s*(\\d+)/ ].map((line) => () => 1024 * line.exec(readFileSync("/proc/self/status"))[1])
        own()
        const before = [ own(), files() ], begun = process.cpuUsage()
        ${statement}
        const { user, system } = process.cpuUsage(begun), time = (user + system) / 1e3
        console.log(JSON.stringify({ time, memory: own() - before[0], files: files() - before[1] }))`)
    return JSON.parse(execFileSync(process.execPath, [ program ], { encoding: "utf8" }))
}

/**
 * The least that a package with this addon must do: Node.js finds a package by its `exports`, reads an empty file, and opens the binary.
 * The package stands in a folder of its own, so that it is not counted as installed.
 */
function floor (folder) {
    const own = join(folder, "floor"), empty = join(own, "node_modules/empty")
    mkdirSync(empty, { recursive: true })
    writeFileSync(join(empty, "package.json"), JSON.stringify({ exports: "./index.js" }))
    writeFileSync(join(empty, "index.js"), "")
    const binary = readdirSync(folder, { recursive: true }).find((file) => file.endsWith(".node"))
    return [ own, `require("empty"); process.dlopen({ exports: {} }, ${JSON.stringify(join(folder, binary))})` ]
}

const RUNS = 15

export const group = {
    name: "package",
    title: "The package",
    async start () {
        const folder = mkdtempSync(join(tmpdir(), "bench-package-"))
        npm([ "install", "--prefix", folder, "--no-audit", "--no-fund", ...pack(folder) ], folder)
        return { target: folder, stop: async () => rmSync(folder, { recursive: true }) }
    },
    scenarios: [ {
        name: "require", title: "Loaded by require",
        contenders: [ { role: "ours", label: "ipc-mutex" }, { role: "floor", label: "empty package, addon" } ],
        metrics: [
            { key: "time", title: "time", unit: "ms", better: "lower" },
            { key: "memory", title: "memory", unit: "bytes", better: "lower" },
            { key: "files", title: "shared files in memory", unit: "bytes", better: "lower" },
            { key: "size", title: "unpacked", unit: "bytes", better: "lower" },
            { key: "packages", title: "packages", unit: "", better: "lower" }
        ],
        run: async ({ role }, folder) => {
            const [ where, statement ] = role === "floor" ? floor(folder) : [ folder, `require("ipc-mutex")` ]
            // With the addon in the file cache, as after the first start; the same in a bare Node is taken off.
            const runs = Array.from({ length: RUNS }, () => ({ with: load(where, statement), bare: load(where, "") }))
            const middle = (key) => runs.map((run) => run.with[key] - run.bare[key]).sort((one, other) => one - other)[RUNS >> 1]
            const cost = { time: middle("time"), memory: middle("memory"), files: middle("files") }
            if (role === "floor")
                return cost
            const modules = join(folder, "node_modules")
            const packages = readdirSync(modules).filter((name) => !name.startsWith("."))
            const files = packages.flatMap((name) => readdirSync(join(modules, name), { recursive: true }).map((file) => statSync(join(modules, name, file))))
            const size = files.filter((file) => file.isFile()).reduce((sum, file) => sum + file.size, 0)
            return { ...cost, size, packages: packages.length }
        }
    } ]
}
