// One of the processes that restored-image.test.mjs starts. Arguments: the URL, and "closed" if the first manager ends before the snapshot.
import crypto from "node:crypto"
import { LockManager } from "../../index.mjs"

// The generator of Node.js is part of the image.
crypto.randomUUID = () => "00000000-0000-4000-8000-000000000000"

const [ url, first ] = process.argv.slice(2)
const early = new LockManager(url)
await early.withLock("warm-up", () => {})
if (first === "closed")
    await early.close()

let locks, lock
const calls = {
    lock: async () => (lock = await (locks ??= new LockManager(url)).tryLock("job")) !== null,
    reserve: async () => await (locks ??= new LockManager(url)).tryReserve("seat", 3_600_000) !== null,
    close: () => locks.close().then(() => true),
    isHeld: async () => !lock.signal.aborted && (await locks.query()).held.length === 1
}
process.on("message", async (name) => process.send({ answer: await calls[name]() }))
process.send("warm")
