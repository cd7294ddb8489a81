import { test } from "node:test"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { contractStores, stores } from "../support/servers.mjs"
import { checkReadsAfterResets } from "./reset-reads.mjs"

watchLeaks()

for (const name of Object.keys(stores))
    test(`${name}: a read survives the reset of an idle connection`, async (t) => {
        const server = await contractStores[name].start()
        atEnd(t, () => server.close())
        // Advisory locks create a table for their reservations.
        if (name === "pgsql")
            await server.admin.query(`GRANT CREATE ON DATABASE postgres TO ${server.user}`)
        await checkReadsAfterResets(t, server)
    })
