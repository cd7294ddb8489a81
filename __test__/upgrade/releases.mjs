// Starts processes of the two releases. The program's first argument is the folder of the earlier release.
import { join } from "node:path"
import { main } from "../support/world.mjs"
import { startChild } from "../support/children.mjs"

export const RELEASES = { earlier: join(process.argv[2], "index.js"), current: main }

/** A process of `script` for each of `releases`, labelled with that word. Each has a method for each of `calls`. */
export function startFleet (t, script, calls, url, releases, ...args) {
    return Promise.all(releases.map(async (release) => {
        const child = await startChild(t, new URL(script, import.meta.url), [ RELEASES[release], url, release, ...args ], { fairShare: true })
        await child.message("open")
        const call = (name) => async (options) => {
            await child.send({ name, options })
            return (await child.message(name)).result
        }
        const signals = { kill: () => child.kill(), pause: () => child.pause(), resume: () => child.resume() }
        return { id: release, pid: child.pid, ...signals, ...Object.fromEntries(calls.map((name) => [ name, call(name) ])) }
    }))
}

/** Processes of member.mjs. */
export const mutexes = (t, url, ...releases) =>
    startFleet(t, "member.mjs", [ "lock", "acquire", "release", "query", "isFree", "relock", "wait", "giveUp", "tryRelease" ], url, releases)

/** Processes of manager.mjs that all use `name`. */
export const managers = (t, url, name, ...releases) => startFleet(t, "manager.mjs",
    [ "lock", "release", "fits", "query", "once", "begin", "finish", "list", "reserve", "unreserve", "fail", "lastRun", "sweep",
        "schedule", "nextRun", "isLocked", "reserveAll", "extend", "find", "hold", "unhold", "isWaiting", "interrupt", "stopped" ], url, releases, name)
