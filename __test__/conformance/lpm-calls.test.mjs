// lpm where the table's memory cannot be lent to JavaScript, nor its event loop be used.
import { watchLeaks } from "../support/leaks.mjs"
import { lockFolder } from "../support/lock-folder.mjs"

// Before the addon is loaded.
process.env.IPC_MUTEX_SHARED_TABLE = "off"
const { conformance } = await import("./suite.mjs")

const folder = lockFolder()
watchLeaks()
conformance({ name: "lpm by calls", model: "lpm", url: (id) => `lpm:${id}?dir=${encodeURIComponent(folder)}` })
