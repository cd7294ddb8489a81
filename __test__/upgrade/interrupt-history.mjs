// The history of ../manager/interrupt-history.mjs, with two managers of each release. They are in one process, whose counter orders the events.
import { createRequire } from "node:module"
import { worldOf } from "../jobs/world.mjs"
import { playInterrupts } from "../manager/interrupt-history.mjs"
import { RELEASES } from "./releases.mjs"

const require = createRequire(import.meta.url), SEED = Number(process.env.IPC_MUTEX_TEST_SEED ?? 1)

export function interruptsInOrder (t, server) {
    const fleet = [ "current", "earlier", "current", "earlier" ]
    const releases = fleet.map((release) => ({ LockManager: require(RELEASES[release]).LockManager, dropsUnsent: release === "current" }))
    return playInterrupts(t, worldOf(server), releases, SEED)
}
