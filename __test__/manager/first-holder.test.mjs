// On the local tables, isLocked() and leader() get one holder from the addon, however many there are.
import assert from "node:assert/strict"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { test } from "node:test"
import { LockManager } from "../../index.mjs"
import snapshot from "../../lib/addon/snapshot.js"

for (const scheme of [ "spm", "mpm", "lpm" ])
    test(`${scheme}: isLocked() and leader() read one of 50 readers, and no waiter`, async (t) => {
        const folder = mkdtempSync(join(tmpdir(), "ipc-mutex-first-"))
        const locks = new LockManager(scheme === "lpm" ? `lpm:?dir=${encodeURIComponent(folder)}` : `${scheme}:`)
        t.after(() => locks.close().finally(() => rmSync(folder, { recursive: true })))
        const answers = async () => [ await locks.isLocked("catalog"), (await locks.leader("catalog"))?.label ]
        const readers = await Promise.all(Array.from({ length: 50 }, () => locks.lock("catalog", { shared: true })))
        const writer = locks.lock("catalog", { label: "writer" })

        const parse = t.mock.method(snapshot, "parse")
        assert.deepEqual(await answers(), [ true, undefined ])
        assert.deepEqual(parse.mock.calls.map(({ result: { held, pending } }) => [ held.length, pending.length ]), [ [ 1, 0 ], [ 1, 0 ] ])
        assert.equal((await locks.query()).held.length, 50)

        await Promise.all(readers.map((reader) => reader.release()))
        const lock = await writer
        assert.deepEqual(await answers(), [ true, "writer" ])
        await lock.release()
        assert.deepEqual(await answers(), [ false, undefined ])
    })
