// A worker that computes while its primary is killed, and then looks whether it still holds its lock.
import cluster from "node:cluster"
import { createRequire } from "node:module"

const Mutex = createRequire(import.meta.url)("../../../index.js")

/** `process.ppid` changes too early: other threads of a dying process may still have its files open then. */
function exists (pid) {
    try {
        return process.kill(pid, 0)
    }
    catch {
        return false
    }
}

if (cluster.isPrimary)
    cluster.fork().on("message", () => process.kill(process.pid, "SIGKILL"))
else {
    const mutex = new Mutex("mpm:x")
    await mutex.open()
    const lock = await mutex.lock()
    console.log(lock.signal.aborted, mutex.isHeld())
    const { ppid } = process
    process.send("held", () => {
        while (exists(ppid));
        console.log(lock.signal.aborted, mutex.isHeld())
        process.exit()
    })
}
