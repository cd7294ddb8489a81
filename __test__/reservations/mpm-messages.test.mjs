// mpm where no table is shared, as on systems other than Linux.
// time limit: 300 s
import { watchLeaks } from "../support/leaks.mjs"

// Before the addon is loaded.
process.env.IPC_MUTEX_SHARED_TABLE = "off"
const [ { suite }, { sweeping }, { inCluster } ] = await Promise.all([ import("./suite.mjs"), import("./sweeping.mjs"), import("./cluster.mjs") ])

watchLeaks()
suite("mpm by messages", { url: (id) => `mpm:${id}` }, [ sweeping, inCluster ])
