// A process that may start no more threads, as at the limit of a container.
import assert from "node:assert/strict"
import { execFile } from "node:child_process"
import { createRequire } from "node:module"
import { test } from "node:test"
import { promisify } from "node:util"
import { watchLeaks } from "../support/leaks.mjs"
import { readableCopy } from "../support/readable-copy.mjs"
import { servers } from "../support/servers.mjs"

watchLeaks()

const skip = process.platform === "linux" && process.getuid() === 0 ? false : "needs root on Linux"
const packageFile = JSON.stringify(createRequire(import.meta.url).resolve("../../index.js"))

/** The first URL starts the addon's threads, and needs neither a name nor a file. The limit does not count for root. */
const PROGRAM = `const { Mutex } = require(${packageFile})
    const [ first, mutex ] = process.argv.slice(1).map((url) => new Mutex(url))
    first.open().catch(() => {}).then(async () => {
        // That user may not be allowed to read the package's files.
        const local = new Mutex("spm:foo")
        await local.open().then(() => local.withLock(() => {})).then(() => local.close())
        require("node:child_process").execFileSync("prlimit", [ "--pid", process.pid, "--nproc=1:1" ])
        process.setuid(65534)
        await mutex.open()
        await mutex.withLock(() => console.log("held"))
        await mutex.close()
    })`

for (const name of Object.keys(servers))
    test(`${name}: a connection that needs a name and TLS is made without a new thread`, { skip }, async (t) => {
        const server = await servers[name](t, { tls: true })
        const url = new URL(server.url("foo").replace("127.0.0.1", "localhost"))
        // That user may not be allowed to read `ca`.
        url.search = "tls=insecure&connect_timeout=30"
        const { stdout, stderr } = await promisify(execFile)(process.execPath, [ "-e", PROGRAM, "rpm+redis://%2Fnowhere/foo", url.href ], { timeout: 60_000 })
        const unexpected = stderr.replace(/^.*\[IPC_MUTEX_TABLE_CREATED\].*\n.*--trace-warnings.*\n/, "")
        assert.deepEqual({ stdout, stderr: unexpected }, { stdout: "held\n", stderr: "" })
    })

test("a first connection without a thread rejects with the system's reason, and prints nothing", { skip }, async (t) => {
    const { folder, node, env } = readableCopy(t)
    const program = `const { Mutex } = require("./index.js")
        const mutex = new Mutex("rpm+redis://%2Fnowhere/foo")
        require("node:child_process").execFileSync("prlimit", [ "--pid", process.pid, "--nproc=1:1" ])
        process.setuid(65534)
        mutex.open().catch((error) => console.log(error.code, error.message, error.cause?.message))`
    const { stdout, stderr } = await promisify(execFile)(node, [ "-e", program ], { cwd: folder, env: { ...process.env, ...env } })
    assert.match(stdout, /^ERR_CONNECT cannot start a thread .*\(os error 11\)\n$/)
    assert.equal(stderr, "")
})
