// A leader among several web processes. All of them serve requests, and one also sends the statistics every half hour.
// If the leader ends, throws or is cut off, another process takes over. Start it in two terminals, and stop the leader with Ctrl-C.
//
//     node examples/leader.mjs [the URL of any server] [seconds between two statistics]
import { LockManager } from "ipc-mutex"
import { onShutdown } from "ipc-mutex/shutdown"
import { setTimeout as sleep } from "node:timers/promises"

const locks = new LockManager(process.argv[2] ?? process.env.IPC_MUTEX_URL ?? "redis://localhost")
const period = Number(process.argv[3] ?? 30 * 60) // seconds

onShutdown(() => locks.shutdown()) // a web server closes first

console.log(`${process.pid} serves`) // here the web server would listen
await locks.lead("statistics", { retry: true }, async (term) => {
    console.log(`${process.pid} leads`)
    for (;;) {
        await sleep(period * 1000, undefined, { signal: term.signal })
        term.signal.throwIfAborted() // the process may have been paused
        console.log(`${process.pid} sends the statistics`)
    }
})
