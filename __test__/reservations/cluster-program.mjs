// One worker reserves and is killed; the next one releases. Nobody has a manager open in between.
import cluster from "node:cluster"
import { once } from "node:events"
import { writeSync } from "node:fs"
import { LockManager } from "../../index.mjs"

const locks = new LockManager("mpm:"), say = (line) => writeSync(1, `${line}\n`)
if (cluster.isPrimary) {
    for (const ROLE of [ "first", "second" ])
        await once(cluster.fork({ ROLE }), "exit")
    say(`primary: ${await locks.reservation("foo")}`)
}
else {
    const verdict = await locks.tryReserve("foo", 3_600_000, { owner: process.env.ROLE }) ? "reserved" : "refused"
    const released = process.env.ROLE === "second" ? `, released ${await (await locks.reservation("foo", { owner: "first" })).release()}` : ""
    say(`${process.env.ROLE}: ${verdict}${released}`)
    process.kill(process.pid, "SIGKILL")
}
