// A task of node-cron, each tick of which runs on one machine.
//
//     npm install node-cron
//     node main.mjs redis://localhost
import cron, { setRunCoordinator } from "node-cron"
import { LockManager } from "ipc-mutex"
import { coordinator } from "./coordinator.mjs"

const locks = new LockManager(process.argv[2] ?? "redis://localhost")
setRunCoordinator(coordinator(locks))

const task = cron.schedule("* * * * * *", () => {
    console.log("sending the mail")
    task.stop()                                   // these two lines end the example
    locks.shutdown()
}, { name: "mail", distributed: true, noOverlap: true })
// Prints:
//   sending the mail
