// The laws of laws.test.mjs on Redis and on PostgreSQL's table. Options meet above the store, so the only pairs here are those of a try, which takes
// another path through it.
// time limit: 600 s
import { after, describe } from "node:test"
import { postgresTable, redis } from "../support/servers.mjs"
import { PATIENT } from "../support/world.mjs"
import { laws } from "./laws/index.mjs"
import { storeAt } from "./laws/scenes.mjs"
import { PAIRS, SINGLES } from "./laws/ways.mjs"

const WAYS = [ ...SINGLES, ...PAIRS.filter((way) => way.has("ifAvailable") && !way.isRefused) ]

for (const [ title, server ] of Object.entries({ redis: await redis(after), "pgsql+table": await postgresTable(after) }))
    describe(title, { concurrency: 4 }, () => {
        const store = storeAt(server.url("", PATIENT), after)
        for (const way of WAYS)
            laws(store, way)
    })
