// Shell scripts as the command of `ipc-mutex exec`, and as its parent, where Alpine's musl and BusyBox differ from glibc and dash.
import assert from "node:assert/strict"
import { copyFileSync, mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { after, describe, test } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { redis } from "../support/servers.mjs"
import { inPath } from "../support/software.mjs"
import { PATIENT, run } from "./programs.mjs"

watchLeaks()
const server = await redis(after)
const folder = realpathSync(mkdtempSync(join(tmpdir(), "ipc-mutex-scripts-")))
after(() => rmSync(folder, { recursive: true }))

let count = 0
async function exec (t, command, options) {
    const { code, signal, stdout } = await run(t, "ipc-mutex", [ "exec", server.url(`scripts-${++count}`, PATIENT), "--", ...command ], options)
    return { code, signal, stdout }
}

/** The path of `name` in a new folder. */
function fresh (name) {
    return join(mkdtempSync(join(folder, "bin-")), name)
}

function script (text, mode = 0o755) {
    const file = fresh("job")
    writeFileSync(file, `${text}\n`, { mode })
    return file
}

describe("a script without #! runs with its arguments and the token", () => {
    const file = script("printf '[%s]' \"$0\" \"$@\" \"${IPC_MUTEX_TOKEN:+token}\"; exit 3")
    const wanted = { code: 3, signal: null, stdout: `[${file}][a b][][$HOME][token]` }

    test("by its path", async (t) => {
        assert.deepEqual(await exec(t, [ file, "a b", "", "$HOME" ]), wanted)
    })

    test("from the PATH, behind a folder and a plain file of the same name", async (t) => {
        const namesake = fresh("job")
        mkdirSync(namesake)
        const folders = [ namesake, script("echo wrong", 0o644), file ].map((path) => join(path, ".."))
        assert.deepEqual(await exec(t, [ "job", "a b", "", "$HOME" ], { env: { PATH: [ ...folders, process.env.PATH ].join(":") } }), wanted)
    })
})

const TRAP = "trap '' TERM; \"$@\"; exit $?"
const KILLS_ITSELF = [ "sh", "-c", "kill -TERM $$; echo survived" ]
const SURVIVED = { code: 0, signal: null, stdout: "survived\n" }

/** A link by which `program` is started as `name`. */
function applet (program, name) {
    const link = fresh(name)
    symlinkSync(program, link)
    return link
}

describe("a signal that a script ignores stays ignored", () => {
    const busybox = inPath("busybox"), skip = busybox === undefined && "needs BusyBox"

    test("under a shell whose file has another name", async (t) => {
        const copy = fresh("busybox")
        copyFileSync("/bin/sh", copy)
        assert.deepEqual(await exec(t, KILLS_ITSELF, { by: [ script(`#!${applet(copy, "sh")}\n${TRAP}`) ] }), SURVIVED)
    })

    for (const [ name, parent ] of Object.entries({
        "#!/bin/sh": () => [ script(`#!${applet(busybox, "sh")}\n${TRAP}`) ],
        "#!/bin/busybox ash": () => [ script(`#!${busybox} ash\n${TRAP}`) ],
        "busybox sh": () => [ busybox, "sh", script(TRAP) ],
        "no #!": () => [ busybox, "sh", "-c", "\"$@\"; exit $?", "sh", script(TRAP) ]
    }))
        test(`under BusyBox, with ${name}`, { skip }, async (t) => {
            assert.deepEqual(await exec(t, KILLS_ITSELF, { by: parent() }), SURVIVED)
        })

    test("but not under an applet of BusyBox that is no shell", { skip }, async (t) => {
        const { stdout } = await exec(t, [ "sh", "-c", "echo began; kill -TERM $$; echo survived" ],
            { by: [ "sh", "-c", "trap '' TERM; exec \"$@\"", "sh", applet(busybox, "time") ] })
        assert.equal(stdout, "began\n")
    })
})
