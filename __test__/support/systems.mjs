// What runs on which system. Linux runs everything.
// scripts/test.mjs asks `whyNot` for each step and file. A single test of a file takes `onLinux` or `onUnix` as its options.
import { existsSync, readFileSync } from "node:fs"
import { whyLeftOut } from "./install.mjs"

const LINUX = [ "linux" ], UNIX = [ "linux", "darwin" ]

export const onLinux = { skip: process.platform !== "linux" && "needs Linux" }
export const onUnix = { skip: process.platform === "win32" && "needs the signals, shell or file semantics of Unix" }

/** Steps and test files that run on some systems only. Those that start servers need no row to be left out on Windows. */
export const RESTRICTED = [
    [ /^rust: tests /, LINUX, "needs /proc and Debian's layout of the servers" ],
    [ /^__test__\/cli\/(group|hidden|inherited|killed|profiler|stopped|terminal|unread)\./, LINUX, "needs /proc and the tools of util-linux" ],
    [ /^__test__\/(lpm\/neighbours|servers\/addresses)\./, LINUX, "needs namespaces, mounts or further loopback addresses" ],
    [ /^__test__\/(support\/(children|install|servers)\.|torture\/)/, LINUX, "needs /proc or apt-get" ],
    [ /^__test__\/(cli\/(machine|permits)|package\/(bundlers|git|publish))\./, UNIX, "needs sh" ],
    [ /^__test__\/(adapters\/lock-file-signals|lpm\/stopped|support\/processes)\./, UNIX, "needs signals" ]
]

/** Test files whose server comes from conda-forge, by its name in install.mjs. */
const FROM_CONDA = { kubernetes: /^__test__\/(.*\/)?kubernetes[./]/ }

/**
 * Why a step or a test file is left out, or undefined if it runs. A missing server is a reason only if it comes from conda-forge.
 *
 * @param {string} name of a step, or the path of a file from the top folder
 * @param {{ platform?: string, withoutServers?: boolean, withoutRust?: boolean }} [run]
 */
export function whyNot (name, { platform = process.platform, withoutServers = false, withoutRust = false } = {}) {
    if (withoutRust && name.startsWith("rust: "))
        return "checks the Rust code"
    const row = RESTRICTED.find(([ pattern, systems ]) => pattern.test(name) && !systems.includes(platform))
    if (row !== undefined)
        return row[2]
    if (platform === "win32" && needsServers(name))
        return "needs servers, which the tests cannot start on Windows; use WSL"
    if (withoutServers && needsServers(name))
        return "needs servers"
    const server = Object.keys(FROM_CONDA).find((each) => FROM_CONDA[each].test(name) && needsServers(name))
    return server && whyLeftOut(server)
}

/** A file does if its imports lead to the module that starts the servers. */
function needsServers (name) {
    if ([ "servers for the tests", "rust: tests with servers", "__test__/support/install.test.mjs" ].includes(name))
        return true
    if (!name.startsWith("__test__/"))
        return false
    const modules = new Set([ new URL(`../../${name}`, import.meta.url).href ])
    for (const module of modules)
        for (const [ , path ] of readFileSync(new URL(module), "utf8").matchAll(/(?:from |await import\()"(\.[^"]*\.mjs)"/g))
            // An import in a comment or in the text of a child program may lead nowhere.
            if (existsSync(new URL(path, module)))
                modules.add(new URL(path, module).href)
    return modules.has(new URL("./servers.mjs", import.meta.url).href)
}
