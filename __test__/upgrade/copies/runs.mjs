// One process with two releases: node runs.mjs <URL of a manager> <index.js to load first> <index.js to load second>
// The current release runs a job with `record` on the addon of the first.
import { randomUUID } from "node:crypto"
import { load, report } from "./load.mjs"

const [ , , url, ...files ] = process.argv
load(files)
const { LockManager } = await import("ipc-mutex"), locks = new LockManager(url), name = randomUUID()
const { ran } = await locks.once(name, { at: new Date(1000), record: true }, () => {})
const refused = await locks.lastRun(name).catch(({ code }) => code), reservation = await locks.reservation(name)
await locks.close()
await report({ ran, refused, reservation })
