// Two processes that were started from one memory image: they draw the same random numbers until their kernels have reseeded.
import assert from "node:assert/strict"
import { fork } from "node:child_process"
import { once } from "node:events"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { test } from "node:test"
import { sharedLibrary } from "../support/compile.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { servers } from "../support/servers.mjs"
import { onLinux } from "../support/systems.mjs"

/** The addon draws its names in words of 8 bytes. Until the file RESTORED exists, those are a fixed sequence. */
const SAME_NUMBERS = `#include <stdint.h>
    #include <stdlib.h>
    #include <string.h>
    #include <sys/syscall.h>
    #include <unistd.h>
    ssize_t getrandom (void *bytes, size_t count, unsigned flags) {
        static uint64_t drawn;
        if (count != sizeof drawn || access(getenv("RESTORED"), F_OK) == 0)
            return syscall(SYS_getrandom, bytes, count, flags);
        uint64_t word = ++drawn * 0x9e3779b97f4a7c15;
        memcpy(bytes, &word, count);
        return count;
    }`

/** Returns for each copy a function that makes a call of restored-copy.mjs. */
async function restoreTwice (t, url, first, { isReseeded = true } = {}) {
    const folder = lockFolder(t), copies = []
    const env = { ...process.env, LD_PRELOAD: sharedLibrary(folder, "same.so", SAME_NUMBERS), RESTORED: join(folder, "restored") }
    while (copies.length < 2) {
        const child = fork(new URL("restored-copy.mjs", import.meta.url), [ url, first ], { env, execArgv: [ "--no-warnings" ] })
        const ended = once(child, "exit")
        const next = () => Promise.race([ once(child, "message"), ended.then(() => assert.fail("the copy has ended")) ])
        t.after(() => child.kill("SIGKILL") && ended)
        await next()
        copies.push(async (call) => {
            child.send(call)
            return (await next())[0].answer
        })
    }
    if (isReseeded)
        writeFileSync(env.RESTORED, "")
    return copies
}

/** There, the copies of an open manager share its session. These processes are no true copies, so each would have its own. */
const SHARE_A_SESSION = [ "consul", "etcd" ]

for (const name of Object.keys(servers))
    for (const first of SHARE_A_SESSION.includes(name) ? [ "closed" ] : [ "closed", "open" ])
        test(`${name}: managers that open after a restore exclude each other, if the image has one that is ${first}`, onLinux, async (t) => {
            const server = await servers[name](t)
            const [ one, other ] = await restoreTwice(t, server.url(""), first)
            assert.deepEqual([ await one("lock"), await other("lock"), await one("isHeld") ], [ true, false, true ])
        })

for (const name of Object.keys(servers))
    test(`${name}: clones whose kernels have not reseeded exclude each other`, onLinux, async (t) => {
        const server = await servers[name](t)
        const [ one, other ] = await restoreTwice(t, server.url(""), "closed", { isReseeded: false })
        assert.deepEqual([ await one("lock"), await other("lock"), await other("close"), await one("isHeld") ], [ true, false, true, true ])
    })

test("the default owners of reservations differ after a restore", onLinux, async (t) => {
    const [ one, other ] = await restoreTwice(t, `lpm:?dir=${encodeURIComponent(lockFolder(t))}`, "closed")
    assert.deepEqual([ await one("reserve"), await other("reserve") ], [ true, false ])
})

test("the default owners of reservations differ between clones whose kernels have not reseeded", onLinux, async (t) => {
    const [ one, other ] = await restoreTwice(t, `lpm:?dir=${encodeURIComponent(lockFolder(t))}`, "closed", { isReseeded: false })
    assert.deepEqual([ await one("reserve"), await other("reserve") ], [ true, false ])
})
