// The test's view of member.mjs: what the process on one side of a partition has held so far.
import { mkdtemp, rm } from "node:fs/promises"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { atEnd } from "../support/ending.mjs"
import { History } from "../support/history.mjs"
import { waitFor } from "../support/waiting.mjs"

/** The locks that a member keeps until it loses them. */
const LASTING = [ "leader", "held" ]
/** Milliseconds. It detects hangs. */
const PATIENCE = 240_000

export const eventually = (condition, what) => waitFor(condition, { timeout: PATIENCE, every: 100, what })

export class Side {
    host
    #owner
    #file
    #child

    /** Starts a member on a new host, and resolves when its single job is done. `owner` names it in the history. */
    static async start (t, net, owner, url) {
        const side = new Side(), folder = await mkdtemp(join(tmpdir(), "imt-"))
        atEnd(t, () => rm(folder, { recursive: true }))
        side.#owner = owner
        side.#file = join(folder, "history")
        side.host = await net.addHost()
        side.#child = await side.host.startChild(undefined, new URL("./member.mjs", import.meta.url), [ JSON.stringify({ url, owner, file: side.#file }) ],
            { fairShare: true })
        atEnd(t, () => side.#child.end())
        await side.#child.message("ready", { timeout: PATIENCE })
        return side
    }

    #events () {
        return [ ...History.read(this.#file).events() ]
    }

    /** How often it was granted `id` after the moment `since`. */
    grants (id, since = 0n) {
        return this.#events().filter((event) => event.id === id && event.kind === "grant" && event.at > since).length
    }

    /** Whether its history so far has it lead and hold at `moment`. */
    heldAt (moment) {
        const earlier = this.#events().filter(({ at }) => at <= moment)
        return LASTING.every((id) => earlier.findLast((event) => event.id === id)?.kind === "grant")
    }

    leads () {
        return this.#events().findLast(({ id }) => id === "leader")?.kind === "grant"
    }

    /** Whether it has given up both locks that it had at `moment`. */
    hasLostSince (moment) {
        const later = this.#events().filter(({ at }) => at > moment)
        return LASTING.every((id) => later.some((event) => event.id === id && event.kind === "release"))
    }

    /** Waits for a state of this side. A failure shows the last errors of its calls. */
    until (condition, what) {
        return eventually(condition, () => `the ${this.#owner} side ${what}:\n${this.#child.stderr.slice(-2000)}`)
    }

    /** Ends the recording, and resolves with the complete history. */
    async stop () {
        await this.#child.send("stop")
        await this.#child.message("stopped")
        return History.read(this.#file)
    }
}
