// A Next.js server with a route, an hourly job and a leader. At SIGTERM, all three finish. instrumentation.js loads this file.
//
//     cp -r node_modules/ipc-mutex/examples/nextjs shop
//     cd shop      # and install ipc-mutex there: see docs/deploy.md#install
//     npm install next react react-dom && npm run build
//     NEXT_MANUAL_SIG_HANDLE=true REDIS_URL=redis://localhost node_modules/.bin/next start &
//     curl -X POST localhost:3000/cart
//
// Without NEXT_MANUAL_SIG_HANDLE, Next.js exits at the signal, in the middle of the job.
import { allServersCloser, onShutdown } from "ipc-mutex/shutdown"
import { once } from "node:events"
import { setTimeout as sleep } from "node:timers/promises"
import { locks } from "./locks.js"

const { SCHEDULE = "0 * * * *" } = process.env

locks().schedule("report", { cron: SCHEDULE, timeZone: "UTC", retry: true }, async () => {
    console.log("the job starts")
    await locks().withLock("stock", () => sleep(1000)) // stands in for your work
    console.log("the job ends")
})

locks().lead("auditor", { retry: true }, async (term) => {
    console.log("the leader starts")
    if (!term.signal.aborted) // the term can end during any step that you await above
        await once(term.signal, "abort") // a real leader works until then
    console.log("the leader steps down")
}).catch(console.error)

const closeServers = allServersCloser()

onShutdown(async () => {
    await closeServers()
    await locks().shutdown()
})
