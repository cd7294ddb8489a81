// The helpers as they work without /proc. Each test runs them in a child that pretends to be on another system.
import test from "node:test"
import assert from "node:assert/strict"
import { startChild } from "./children.mjs"
import { alive, state } from "./processes.mjs"

const program = (source) => `data:text/javascript,${encodeURIComponent(source)}`
const IDLE = program("setInterval(() => {}, 1000)")

async function runAs (t, platform, source, env) {
    const child = await startChild(t, program(`
        import assert from "node:assert/strict"
        import fs from "node:fs"
        import { syncBuiltinESMExports } from "node:module"
        import "node:child_process"
        for (const [ name, real ] of [ "existsSync", "readFileSync", "readdirSync" ].map((name) => [ name, fs[name] ]))
            fs[name] = (path, ...rest) => real(typeof path === "string" ? path.replace(/^.proc/, "/missing") : path, ...rest)
        syncBuiltinESMExports()
        Object.defineProperty(process, "platform", { value: "${platform}" })
        const { birth, descendants, freeze, killWithDescendants } = await import("${new URL("./processes.mjs", import.meta.url)}")
        ${source}`), [], { env })
    await child.success()
}

test("with ps, a process is found, stopped and killed", async (t) => {
    const { pid } = await startChild(t, IDLE)
    await runAs(t, "darwin", `
        assert.ok(descendants(process.ppid).includes(${pid}))
        assert.deepEqual(descendants(process.pid), [])
        assert.match(birth(${pid}), /:/)
        await freeze(${pid})`)
    assert.equal(state(pid), "T")
    await runAs(t, "darwin", `await killWithDescendants(${pid})`)
    assert.equal(alive(pid), false)
})

test("on Windows, a process is killed without ps, and freeze() rejects", async (t) => {
    const { pid } = await startChild(t, IDLE)
    await runAs(t, "win32", `
        assert.deepEqual(descendants(process.pid), [])
        await assert.rejects(freeze(${pid}), /Windows cannot stop/)
        await killWithDescendants(${pid})`, { PATH: "/missing" })
    assert.equal(alive(pid), false)
})
