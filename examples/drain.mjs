// A shutdown that lets the running job finish under its lock, and refuses the waiting one.
import { LockManager } from "ipc-mutex"
import { setTimeout as sleep } from "node:timers/promises"

const locks = new LockManager("spm:")

const running = locks.withLock("invoices", async () => {
    await sleep(20)
    console.log("the job ends with its lock:", locks.isHeld("invoices"))
})
const waiting = locks.withLock("invoices", () => {}).catch((error) => console.log("the next job gets", error.code))

// A server does this at SIGTERM.
await locks.close({ drain: 60_000 })
await Promise.all([ running, waiting ])

// Prints:
//   the next job gets ERR_CLOSED
//   the job ends with its lock: true
