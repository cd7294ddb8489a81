// The plugin of a Nitro server with a route, an hourly job and a leader. At SIGTERM, all three finish. In Nuxt, put it into server/plugins/.
//
//     cp -r node_modules/ipc-mutex/examples/nitro shop
//     cd shop      # and install ipc-mutex there: see docs/deploy.md#install
//     npm install nitropack && npx nitro build
//     REDIS_URL=redis://localhost node .output/server/index.mjs &
//     curl -X POST localhost:3000/cart
//
// The package nitropack is Nitro 2. For Nitro 3, install rolldown and a version of the package nitro that has the option traceDeps.
import { once } from "node:events"
import { setTimeout as sleep } from "node:timers/promises"
import { locks } from "./locks.mjs"

const DEADLINE = Number(process.env.SHUTDOWN_TIMEOUT ?? 25_000) // milliseconds
const { SCHEDULE = "0 * * * *" } = process.env

const schedule = () => locks().schedule("report", { cron: SCHEDULE, timeZone: "UTC", retry: true }, async () => {
    console.log("the job starts")
    await locks().withLock("stock", () => sleep(1000)) // stands in for your work
    console.log("the job ends")
})

const lead = () => locks().lead("auditor", { retry: true }, async (term) => {
    console.log("the leader starts")
    if (!term.signal.aborted) // the term can end during any step that you await above
        await once(term.signal, "abort") // a real leader works until then
    console.log("the leader steps down")
}).catch(console.error)

export default function (nitro) {
    // Plugins also run in the build, if it renders pages.
    if (import.meta.prerender)
        return

    // Nitro calls this hook when it has answered the requests in flight.
    nitro.hooks.hook("close", async () => {
        setTimeout(() => process.exit(1), DEADLINE).unref() // Nitro 3 has no deadline, and does not exit by itself
        await locks().shutdown()
    })

    schedule()
    lead()
}
