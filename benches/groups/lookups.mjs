// Calls that take no lock must cost the same beside 1, 100 and 10,000 other calls of their process. So each ratio should be near 1.
import { steady } from "../harness/alone.mjs"
import { RATE } from "../harness/metrics.mjs"
import { onDemand } from "../harness/servers.mjs"
import { STORES, forEachCount } from "../harness/sizes.mjs"

const contenders = (name, label, floor) => [
    { role: "ours", label: "ipc-mutex", file: "lookups", name, takesBuild: true },
    { role: "floor", label, file: "lookups", name: floor, takesBuild: true }
]

const ROWS = {
    ...Object.fromEntries(Object.keys(STORES).flatMap((store) => [
        [ `${store}locked`, { store, title: "isLocked(), waiters", contenders: contenders("isLocked", "no waiter", "isLockedAlone") } ],
        [ `${store}leader`, { store, title: "leader(), waiters", contenders: contenders("leader", "no waiter", "leaderAlone") } ]
    ])),
    held: { store: "spm", title: "isHeld(), leaders", contenders: contenders("isHeld", "one lock", "isHeldOfLock") }
}

export const group = {
    name: "lookups",
    title: "Who holds a lock",
    start: onDemand,
    scenarios: forEachCount(ROWS, ({ store, title, ...row }, count) => ({
        ...row, title: `${STORES[store].title}, ${title}: ${count}`, metrics: [ RATE ], load: steady({}),
        reach: async (...given) => ({ ...await STORES[store].reach(...given), count })
    }))
}
