// When a sleeping schedule reads the store.
import { nextHourlyRead } from "../../../lib/schedules/rules/hourly-read.js"
import { DAY, FOUR, HOUR, THREE, TWO, at, table } from "./table.mjs"

table("nextHourlyRead", ({ now, sleep = DAY, count }) => nextHourlyRead(now, sleep, count), [
    [ "a sleep of an hour needs no read", { sleep: HOUR }, Infinity ],
    [ "a longer sleep reads at the full hour", { sleep: HOUR + 1 }, at("06:00") ],
    [ "a read is not repeated at once", { now: TWO }, THREE ],
    [ "no count gives under an hour", { now: TWO, count: 0 }, THREE ],
    [ "a thousand schedules read each hour", { now: TWO, count: 1000 }, THREE ],
    [ "more read every other hour", { now: TWO, count: 1001 }, FOUR ]
])
