// Processes that contend for the locks of a server, and what the tests of each server wait for.
import { Mutex } from "../../index.mjs"
import { startChild } from "./children.mjs"
import { atEnd } from "./ending.mjs"
import { waitFor } from "./waiting.mjs"

/** A mutex that is open, and closed at the end of the test unless the test has done that. */
export async function opened (t, url) {
    const mutex = new Mutex(url)
    atEnd(t, () => mutex.close().catch((error) => {
        if (error.code !== "ERR_NOT_OPEN")
            throw error
    }))
    await mutex.open()
    return mutex
}

/** A process (contender.mjs) that has opened the lock of `url`. */
export async function contender (t, url, ...args) {
    const child = await startChild(t, new URL("./contender.mjs", import.meta.url), [ url, ...args ])
    await child.message("ready", { timeout: 60_000 })
    return child
}

/** A process that holds the lock of `url`. */
export async function holder (t, url, options = {}) {
    const child = await contender(t, url)
    await child.send({ do: "lock", ...options })
    await child.message("held")
    return child
}

/** `count` processes that wait for the lock of `mutex` and `url`, in this order. They start in turn, so that each has its own time limit. */
export async function queueOf (t, mutex, url, count) {
    const children = []
    while (children.length < count)
        children.push(await contender(t, url))
    for (const [ index, child ] of children.entries()) {
        await child.send({ do: "lock" })
        await pending(mutex, index + 1, { timeout: 120_000 })
    }
    return children
}

/** Lets a process free its lock. */
export async function freed (child) {
    await child.send({ do: "release" })
    await child.message("released")
}

/** Lets a process close its mutex and end. */
export async function ended (child) {
    await child.send({ do: "close" })
    await child.success()
}

/** Resolves when `count` wait for the lock, as the server and this process see it. */
export async function pending (mutex, count, { timeout } = {}) {
    await waitFor(async () => (await mutex.query()).pending.length === count, { timeout, backOff: true, what: `${count} waiters` })
}
