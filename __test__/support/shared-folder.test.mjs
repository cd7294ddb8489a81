// What a test file gets that asks for a shared folder while another one fills it.
import assert from "node:assert/strict"
import { existsSync, readFileSync, readdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { test } from "node:test"
import { startChild, waitFor } from "./children.mjs"
import { lockFolder } from "./lock-folder.mjs"
import { sharedFolder } from "./shared-folder.mjs"

/** Fills the folder until the file `go` exists. After an error it stays alive, as a file with further tests does. */
const PROGRAM = `
    import { existsSync, writeFileSync } from "node:fs"
    import { sharedFolder } from ${JSON.stringify(new URL("./shared-folder.mjs", import.meta.url))}
    const [ parent, who, ending ] = process.argv.slice(2)
    try {
        console.log(sharedFolder(parent, "work", (folder) => {
            writeFileSync(folder + "/filler", who)
            writeFileSync(parent + "/" + who, "")
            while (!existsSync(parent + "/go"))
                Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10)
            if (ending === "dies")
                process.exit(1)
            if (ending === "fails")
                throw new Error("no network")
        }))
    }
    catch {
        setInterval(() => {}, 1000)
    }`

for (const [ ending, filler ] of [ [ "succeeds", "first" ], [ "fails", "second" ], [ "dies", "second" ] ])
    test(`if the first process ${ending}, the second gets a folder that the ${filler} has filled`, async (t) => {
        const parent = lockFolder(t), start = (...args) => startChild(t, new URL(`data:text/javascript,${encodeURIComponent(PROGRAM)}`), [ parent, ...args ])
        await start("first", ending)
        await waitFor(() => existsSync(join(parent, "first")), { what: "the first process to fill" })
        const second = await start("second")
        await waitFor(() => readdirSync(parent).filter((name) => name.endsWith(".pid")).length === 2, { what: "the second process to ask" })
        writeFileSync(join(parent, "go"), "")
        await second.success()
        assert.equal(readFileSync(join(second.stdout.trim(), "filler"), "utf8"), filler)
    })

test("a process gets its own error, and can then ask again", (t) => {
    const parent = lockFolder(t)
    assert.throws(() => sharedFolder(parent, "work", () => assert.fail("no network")), /no network/)
    assert.deepEqual(readdirSync(sharedFolder(parent, "work", (folder) => writeFileSync(join(folder, "done"), ""))), [ "done" ])
})
