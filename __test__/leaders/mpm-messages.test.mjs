// mpm where no table is shared, as on systems other than Linux.
// time limit: 300 s
import { watchLeaks } from "../support/leaks.mjs"

// Before the addon is loaded.
process.env.IPC_MUTEX_SHARED_TABLE = "off"
const { suite } = await import("./suite.mjs")
const { localMarks } = await import("./local-marks.mjs")
const { draining } = await import("../manager/draining.mjs")
const { leading } = await import("../manager/leading.mjs")
const { longQueues } = await import("../manager/long-queues.mjs")

watchLeaks()
suite("mpm by messages", (id) => `mpm:${id}`, { more: [ draining, leading, longQueues ] })
localMarks("mpm by messages", "mpm:")
