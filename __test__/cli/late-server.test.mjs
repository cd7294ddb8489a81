// exec -w with a server that starts after the command.
import assert from "node:assert/strict"
import { test } from "node:test"
import { MutexError } from "../../index.mjs"
import { awaitServer } from "../../lib/cli/await-server.js"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { postgres, redis } from "../support/servers.mjs"
import { shell } from "./machine.mjs"
import { PATIENT, run, start } from "./programs.mjs"

watchLeaks()
const WAITS = "waiting for the server"

for (const [ name, startServer ] of Object.entries({ redis, postgres }))
    test(`exec -w waits for ${name} to start, says so once, and stops at a wrong password`, async (t) => {
        const server = await startServer(t, { password: true }), url = server.url("", PATIENT)
        await server.stop()
        const exec = (...args) => start(t, "ipc-mutex", [ "exec", "-w", "1000", "--name", "migration", ...args, ...shell("echo ran") ])
        const jobs = [ exec(url), exec("--permits", "2", url) ], refused = exec(url.replace(server.password, "wrong")), ended = exec(url)
        await Promise.all([ ...jobs, refused, ended ].map((job) => job.says(WAITS, "stderr")))
        ended.signal("SIGTERM")
        assert.equal((await ended.end()).signal, "SIGTERM")
        await server.start()
        for (const job of jobs) {
            const { code, stdout, stderr } = await job.end()
            assert.deepEqual([ code, stdout, stderr.split(WAITS).length - 1, stderr.includes(server.password) ], [ 0, "ran\n", 1, false ], stderr)
        }
        assert.equal((await refused.end()).code, 69)
        const { code, stderr } = await exec(url.replace(server.password, "wrong")).end()
        assert.deepEqual([ code, stderr.includes(WAITS) ], [ 69, false ], stderr)
    })

test("exec -w logs in less and less often to a full PostgreSQL", async (t) => {
    const server = await postgres(t), proxy = await startProxy(server, t)
    await server.admin.query("CREATE ROLE crowded LOGIN CONNECTION LIMIT 0")
    let logins = 0
    proxy.screen((bytes) => { logins += Number(bytes.includes("user\0crowded\0")) })
    const url = server.url("job", PATIENT, { port: proxy.port, user: "crowded" })
    const { code, stderr } = await run(t, "ipc-mutex", [ "exec", "-w", "6", url, ...shell("echo ran") ])
    assert.equal(code, 69)
    assert.match(stderr, /too many connections/)
    // A slow machine makes fewer.
    assert.ok(logins >= 1 && logins <= 10, `${logins} logins`)
})

test("the wait for the server counts towards -w", async (t) => {
    let now = 0
    t.mock.method(performance, "now", () => now)
    const open = async () => {
        now += 300_000
        if (now === 300_000)
            throw new MutexError("ERR_CONNECT", "refused")
    }
    assert.equal(await awaitServer({ open }, 1_000_000, { say () {} }), 400_000)
})

test("a server that never comes gives 69, and only -w waits for it", async (t) => {
    const server = await redis(t)
    await server.stop()
    const exec = (...options) => run(t, "ipc-mutex", [ "exec", ...options, server.url("never"), ...shell("echo ran") ])
    const { code, stdout } = await exec("-w", "0.6", "-E", "0")
    assert.deepEqual([ code, stdout ], [ 69, "" ])
    for (const options of [ [], [ "-n" ], [ "-w", "0" ] ]) {
        const { code, stderr } = await exec(...options)
        assert.deepEqual([ code, stderr.includes(WAITS) ], [ 69, false ], stderr)
    }
})
