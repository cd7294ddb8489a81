// ONE suite for every model: what a user of LockManager may rely on.
import { describe } from "node:test"
import { basics } from "./basics.mjs"
import { webLocks } from "./web-locks.mjs"
import { closing } from "./closing.mjs"
import { coalescing } from "./coalescing.mjs"
import { draining } from "./draining.mjs"
import { holders } from "./holders.mjs"
import { interrupts } from "./interrupts.mjs"
import { labels } from "./labels.mjs"
import { leading } from "./leading.mjs"
import { limits } from "./limits.mjs"
import { listing } from "./listing.mjs"
import { longQueues } from "./long-queues.mjs"
import { order } from "./order.mjs"
import { reentrancy } from "./reentrancy.mjs"
import { returnedWork } from "./returned-work.mjs"
import { several } from "./several.mjs"
import { steal } from "./steal.mjs"
import { walk } from "./walk.mjs"
import { workers } from "./workers.mjs"

const SUBJECTS = {
    basics, webLocks, listing, order, several, steal, walk, workers, closing, draining, leading, holders, labels, limits, reentrancy, returnedWork,
    longQueues, coalescing, interrupts
}

/**
 * Declares the tests of every subject for one model.
 * @param {object} world
 * @param {string} world.name as in the titles of the tests
 * @param {(id: string, params?: object) => string} world.url of a mutex; with an empty id, of a manager
 * @param {boolean} [world.isReference] true for `spm:` and plain Redis, which also run the tests that no store can change
 * @param {boolean} [world.listsAll] for a server: whether it tells of names that only other processes know
 * @param {object} [world.withTable] for advisory locks: a world whose role may create the table that interrupts need
 * @param {number} [world.manyNames] for a server whose writes are costly: just more than a page of its lists
 */
export function suite (world) {
    for (const [ subject, declare ] of Object.entries(SUBJECTS))
        describe(`LockManager, ${world.name}: ${subject}`, () => declare(world))
}
