// Processes that have little in common: other users, other pid namespaces, a full disk, a table that somebody cut off.
import { test } from "node:test"
import assert from "node:assert/strict"
import { execFileSync, spawnSync } from "node:child_process"
import { once } from "node:events"
import { chmodSync, chownSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, statSync, symlinkSync, truncateSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { watchLeaks } from "../support/leaks.mjs"
import { readableCopy } from "../support/readable-copy.mjs"
import { waitFor } from "../support/waiting.mjs"
import Mutex from "../../index.js"
import { asRoot, member, place, smallDisk, urlIn } from "./members.mjs"

watchLeaks()

/** Nobody has these. */
const ANNA = 61_201, BEN = 61_202, TEAM = 61_203

/** Root and the two users at one lock, the first of them first; everybody excludes everybody. */
async function inTurn (t, url, members) {
    const all = []
    for (const as of members) {
        const one = await member(t, url, { as })
        assert.deepEqual(await one.call("open"), { name: "open", result: undefined })
        all.push(one)
    }
    for (const holder of all) {
        await holder.call("lock")
        const waits = []
        for (const other of all.filter((one) => one !== holder)) {
            assert.equal((await other.call("tryLock")).result, false)
            waits.push([ other, await other.wait() ])
        }
        await holder.call("release")
        // In the order in which they asked, which is not known here.
        await Promise.all(waits.map(async ([ other, held ]) => {
            await held()
            await other.call("release")
        }))
    }
}

const root = [], anna = [ ANNA, ANNA, TEAM ], ben = [ BEN, BEN, TEAM ]

for (const [ who, members ] of Object.entries({ root: [ root, anna, ben ], "a user": [ anna, root, ben ] }))
    test(`a folder of a group serves its users and root, whatever the umask, when ${who} comes first`, asRoot, async (t) => {
        const { folder, url } = place(t)
        chownSync(folder, 0, TEAM)
        chmodSync(folder, 0o770)
        await inTurn(t, url, members)
        for (const name of readdirSync(folder)) {
            const { gid, mode } = statSync(join(folder, name))
            assert.deepEqual([ name, gid, mode & 0o777 ], [ name, TEAM, 0o660 ])
        }
    })

test("a user's folder still is that user's when root has been there first", asRoot, async (t) => {
    const { folder, url } = place(t)
    chownSync(folder, ANNA, ANNA)
    chmodSync(folder, 0o700)
    await inTurn(t, url, [ root, anna ])
})

test("somebody whom the folder is not for gets an error that says so", asRoot, async (t) => {
    const { url } = place(t)
    const one = await member(t, url, { as: anna })
    const { code, message } = await one.call("open")
    assert.equal(code, "ERR_SERVER")
    assert.match(message, /lock folder .* cannot be opened/)
})

test("processes of several pid namespaces share a lock, and hear of each other's deaths", asRoot, async (t) => {
    const { url } = place(t)
    if (spawnSync("unshare", [ "--pid", "--fork", "true" ]).status !== 0)
        return t.skip("pid namespaces cannot be made here")
    const inside = await member(t, url, { execPath: "unshare", execArgv: [ "--pid", "--fork", "--kill-child", "--mount-proc", process.execPath ] })
    await inside.call("open")
    await inside.call("lock")
    const mutex = new Mutex(url)
    await mutex.open()
    t.after(() => mutex.close())
    assert.equal(await mutex.tryLock(), null)
    const waiting = mutex.lock()
    await inside.child.kill("SIGKILL")
    const lock = await waiting
    const other = await member(t, url, { execPath: "unshare", execArgv: [ "--pid", "--fork", "--kill-child", "--mount-proc", process.execPath ] })
    await other.call("open")
    const held = await other.wait()
    await lock.release()
    await held()
    assert.equal(await mutex.tryLock(), null)
    await other.call("release")
})

test("a process whose filter of system calls kills a thread for pidfd_open still hears of deaths", async (t) => {
    const { folder, url } = place(t)
    const filter = join(folder, "filter")
    execFileSync("cc", [ "-o", filter, fileURLToPath(new URL("filter.c", import.meta.url)) ])
    const [ holder, waiter ] = [ await member(t, url), await member(t, url, { execPath: filter, execArgv: [ process.execPath ] }) ]
    await Promise.all([ holder.call("open"), waiter.call("open") ])
    await holder.call("lock")
    // It has watched the holder for a while.
    assert.equal((await waiter.call("lock", { timeout: 300 })).code, "ERR_TIMEOUT")
    const held = await waiter.wait()
    await waitFor(async () => (await holder.call("query")).result.pending.length === 1)
    await holder.child.kill("SIGKILL")
    assert.equal((await held()).code, undefined)
})

test("a full disk is an error of a call, and those who hold go on", asRoot, async (t) => {
    const disk = smallDisk(t, "320k")
    if (disk === undefined)
        return t.skip("a small disk cannot be mounted here")
    const one = await member(t, urlIn(disk))
    await one.call("open")
    await one.call("lock")
    // As many locks as fit.
    const mutexes = []
    const close = () => Promise.all(mutexes.splice(0).map((mutex) => mutex.close()))
    t.after(close)
    let error
    for (let number = 0; error === undefined; number++) {
        const mutex = new Mutex(urlIn(disk).replace("place", `full-${number}`))
        try {
            await mutex.open()
            mutexes.push(mutex)
            await mutex.lock()
        }
        catch (reason) {
            error = reason
        }
    }
    assert.equal(error.code, "ERR_SERVER")
    assert.match(error.message, /no space left on the device of lock table/)
    assert.deepEqual(await one.call("release"), { name: "release", result: undefined })
    await close()
    // What was given back is enough for the next.
    assert.equal((await one.call("lock")).code, undefined)
    assert.equal(one.child.result, undefined)
})

test("a disk that is full from the beginning is an error of open()", asRoot, async (t) => {
    const disk = smallDisk(t, "100k")
    if (disk === undefined)
        return t.skip("a small disk cannot be mounted here")
    const one = await member(t, urlIn(disk))
    for (let times = 0; times < 2; times++)
        assert.equal((await one.call("open")).code, "ERR_SERVER")
})

test("whoever holds a lock is told when the folder's disk is exchanged", asRoot, async (t) => {
    const disk = smallDisk(t, "320k")
    if (disk === undefined)
        return t.skip("a small disk cannot be mounted here")
    const mutex = new Mutex(urlIn(disk))
    await mutex.open()
    const { signal } = await mutex.lock()
    spawnSync("umount", [ "--lazy", disk ])
    await waitFor(() => signal.aborted)
    await mutex.close()
})

test("whoever holds a lock of a table that is cut off is told, and does not crash", async (t) => {
    const { folder, url } = place(t)
    const one = await member(t, url)
    await one.call("open")
    await one.call("lock")
    truncateSync(join(folder, readdirSync(folder).find((name) => name.startsWith("table-"))))
    assert.equal((await one.call("release")).code, "ERR_LOCK_LOST")
    assert.equal((await one.call("lock")).code, undefined)
    await one.call("release")
})

test("what stands in the place of a file is an error of open()", async (t) => {
    const { folder, url } = place(t)
    writeFileSync(join(folder, "wake-1"), "no FIFO")
    await assert.rejects(new Mutex(url).open(), { code: "ERR_SERVER" })
    const other = place(t)
    mkdirSync(join(other.folder, "gate"))
    await assert.rejects(new Mutex(other.url).open(), { code: "ERR_SERVER", message: /lock folder/ })
})

test("a holder hears of a theft by a process that has no file descriptors left", async (t) => {
    const { url } = place(t)
    const mutex = new Mutex(url)
    await mutex.open()
    t.after(() => mutex.close())
    const aborted = once((await mutex.lock()).signal, "abort", { signal: AbortSignal.timeout(10_000) })
    const thief = await member(t, url, { execPath: "prlimit", execArgv: [ "--nofile=100:100", process.execPath ] })
    await thief.call("open")
    await thief.call("exhaust")
    assert.equal((await thief.call("lock", { steal: true })).code, undefined)
    await aborted
})

test("whoever waits for a thief hears of its death, also where the robbed holder is the same thread", async (t) => {
    const { url } = place(t)
    const mutex = new Mutex(url)
    await mutex.open()
    t.after(() => mutex.close())
    const { signal } = await mutex.lock()
    const waiting = mutex.lock({ timeout: 10_000 })
    const thief = await member(t, url)
    await thief.call("open")
    await thief.call("lock", { steal: true })
    await waitFor(() => signal.aborted)
    await thief.child.kill("SIGKILL")
    await (await waiting).release()
})

test("a holder is told when a link within a link on the way to its folder leads elsewhere, also after it was rewritten", async (t) => {
    const top = mkdtempSync(join(tmpdir(), "ipc-mutex-links-"))
    t.after(() => rmSync(top, { recursive: true }))
    const point = (name, target) => {
        symlinkSync(target, join(top, "next"))
        renameSync(join(top, "next"), join(top, name))
    }
    for (const release of [ "one", "two" ])
        mkdirSync(join(top, release, "locks"), { recursive: true, mode: 0o700 })
    point("current", "one")
    point("app", "current")
    const mutex = new Mutex(`lpm:foo?dir=${top}/app/locks`)
    await mutex.open()
    t.after(() => mutex.close())
    const lock = await mutex.lock()
    point("current", "one")
    await mutex.query()
    assert.equal(lock.signal.aborted, false)
    point("current", "two")
    await waitFor(() => lock.signal.aborted, { timeout: 60_000, what: "the loss" })
})

test("a manager keeps its table for new names when the process becomes another user", asRoot, () => {
    const program = `const { LockManager } = require("./index.js")
        const locks = new LockManager("lpm:")
        locks.withLock("before", async () => {
            process.seteuid(${ANNA})
            await locks.withLock(String(process.pid), async () => console.log((await locks.query()).held.some(({ name }) => name == process.pid)))
        })`
    const { stdout, stderr } = spawnSync(process.execPath, [ "-e", program ], { cwd: new URL("../..", import.meta.url), encoding: "utf8" })
    assert.deepEqual([ stdout, stderr ], [ "true\n", "" ])
})

test("a mutex does not move to the table of another user when its own is deleted", asRoot, (t) => {
    // Users that nobody else is, so that the table is this test's own.
    const [ first, second ] = [ 0, 1 ].map((each) => 2_000_000 + 2 * process.pid + each)
    const program = `const { Mutex } = require("./index.js")
        const become = (user) => { process.seteuid(0); process.seteuid(user) }
        const remove = (user) => { become(user); fs.rmSync("/dev/shm/ipc-mutex-" + user, { recursive: true, force: true }) }
        const mutex = new Mutex("lpm:job")
        become(${first})
        mutex.open().then(async () => {
            remove(${first})
            become(${second})
            let error
            while (error?.code !== "ERR_SERVER" && !fs.existsSync("/dev/shm/ipc-mutex-${second}"))
                await mutex.withLock(() => new Promise(setImmediate)).catch((thrown) => { error = thrown })
            console.log(error?.message)
            remove(${second})
        })`
    const { stdout } = spawnSync(process.execPath, [ "-e", program ], { cwd: readableCopy(t).folder, encoding: "utf8", timeout: 60_000 })
    assert.match(stdout, /has changed its user/)
})

// systemd's `SystemCallFilter=~@privileged` kills a process for fchown.
test("files keep their maker's user and group where a change would give nobody a right", asRoot, async (t) => {
    for (const [ owner, mode ] of [ [ ANNA, 0o777 ], [ 0, 0o755 ] ]) {
        const { folder, url } = place(t)
        chownSync(folder, owner, TEAM)
        chmodSync(folder, mode)
        const one = await member(t, url)
        assert.deepEqual(await one.call("open"), { name: "open", result: undefined })
        for (const name of readdirSync(folder)) {
            const { uid, gid } = statSync(join(folder, name))
            assert.deepEqual([ name, uid, gid ], [ name, 0, process.getegid() ])
        }
    }
})

/** What a program prints that runs behind these words, with the class `Mutex` and `url`. */
function printed (words, url, program) {
    const source = `const Mutex = require(${JSON.stringify(fileURLToPath(new URL("../../index.js", import.meta.url)))}), url = process.argv[1]; ${program}`
    return spawnSync(words[0], [ ...words.slice(1), process.execPath, "-e", source, url ], { encoding: "utf8", timeout: 60_000 }).stdout.trim()
}

test("a limit on the size of files is an error of open(), and no signal", (t) => {
    const program = `process.on("SIGXFSZ", () => console.log("signal"))
        new Mutex(url).open().catch((error) => setTimeout(console.log, 100, error.code))`
    assert.equal(printed([ "prlimit", "--fsize=1000000" ], place(t).url, program), "ERR_SERVER")
})
