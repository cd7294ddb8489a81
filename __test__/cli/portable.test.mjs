// The commands on every system: these tests need no shell, no signal and no server.
import { test } from "node:test"
import assert from "node:assert/strict"
import { watchLeaks } from "../support/leaks.mjs"
import { alive } from "../support/processes.mjs"
import { waitFor } from "../support/waiting.mjs"
import { opened, place } from "./machine.mjs"
import { run, start } from "./programs.mjs"

watchLeaks()
const node = (code, ...args) => [ "--", process.execPath, "-e", code, "--", ...args ]

test("a command gets its arguments and input, and decides the exit code", async (t) => {
    const words = [ "two words", "", "%PATH%", "$PATH", "a&b", "\"", "end\\" ]
    const command = node("console.error(JSON.stringify(process.argv.slice(1))); process.stdin.pipe(process.stdout); process.exitCode = 7", ...words)
    const result = await run(t, "ipc-mutex", [ "exec", place(t).url, ...command ], { input: "text" })
    assert.deepEqual(result, { code: 7, signal: null, stdout: "text", stderr: `${JSON.stringify(words)}\n` })
})

test("a missing command gives 127", async (t) => {
    const { url, folder } = place(t)
    // A folder in the PATH that the user may not search would give 126.
    assert.equal((await run(t, "ipc-mutex", [ "exec", url, "--", "no-such-command-anywhere" ], { env: { PATH: folder } })).code, 127)
})

test("a command waits for the holder, and status shows both", async (t) => {
    const { url } = place(t)
    const mutex = await opened(t, url)
    const lock = await mutex.lock()
    const command = node("console.log(process.env.IPC_MUTEX_TOKEN)")
    assert.equal((await run(t, "ipc-mutex", [ "exec", "-n", "-E", "9", url, ...command ])).code, 9)
    const job = start(t, "ipc-mutex", [ "exec", url, ...command ])
    await waitFor(async () => (await mutex.query()).pending.length === 1, { timeout: 60_000, what: "a waiter" })
    const { held, pending } = JSON.parse((await run(t, "ipc-mutex", [ "status", "--json", url ])).stdout)
    assert.deepEqual([ held[0].pid, pending[0].pid, job.stdout ], [ process.pid, job.pid, "" ])
    await lock.release()
    assert.ok(BigInt((await job.end()).stdout) > lock.token)
    assert.equal(await mutex.tryAcquire(), true)
})

test("a lost lock ends the command, with code 75", async (t) => {
    const { url } = place(t)
    const job = start(t, "ipc-mutex", [ "exec", url, ...node("console.log(String(process.pid)); setInterval(() => {}, 1000)") ])
    await job.says("\n")
    await (await opened(t, url)).lock({ steal: true })
    assert.equal((await job.end()).code, 75)
    await waitFor(() => !alive(Number(job.stdout)), { what: "the command to end" })
})
