// time limit: 300 s
// `maxStall`: a process whose event loop is blocked loses its holds.
import assert from "node:assert/strict"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { test } from "node:test"
import { manager } from "../support/manager/world.mjs"
import { startChild } from "../support/children.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { servers } from "../support/servers.mjs"
import { urlOf } from "./suite.mjs"

/** Leads, and blocks its event loop until the file exists. A second manager, without `maxStall`, holds another lock. */
const LEADER = `data:text/javascript,${encodeURIComponent(`
    import { once } from "node:events"
    import { existsSync } from "node:fs"
    import { LockManager } from "${new URL("../../index.mjs", import.meta.url)}"
    const [ url, file ] = process.argv.slice(2)
    const patient = new LockManager(url)
    await patient.lock("other")
    process.on("message", () => {})
    await new LockManager(url, { maxStall: 200 }).lead("clock", { onError () {} }, async ({ signal }) => {
        process.send("elected")
        while (!existsSync(file))
            Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
        if (!signal.aborted)
            await once(signal, "abort")
        process.send({ name: "aborted", code: signal.reason.code, message: signal.reason.message, hasOther: patient.isHeld("other") })
    })`)}`

for (const [ name, start ] of Object.entries(servers))
    test(`${name}: a blocked leader is replaced and learns why, and a manager without maxStall keeps its hold`, async (t) => {
        const url = urlOf(await start(t)), file = join(lockFolder(t), "resume")
        const leader = await startChild(t, LEADER, [ url(""), file ]), locks = manager(t, { url })
        await leader.message("elected")
        await locks.lock("clock")
        writeFileSync(file, "")
        const { code, message, hasOther } = await leader.message("aborted")
        assert.deepEqual([ code, hasOther ], [ "ERR_LOCK_LOST", true ])
        assert.match(message, /maxStall/)
        await locks.close()
    })
