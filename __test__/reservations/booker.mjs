// Reserves a name, prints the owner, and ends without a release or a close(): node booker.mjs <url> <name> kill|idle
import { writeSync } from "node:fs"
import { LockManager } from "../../index.mjs"

const [ url, name, ending ] = process.argv.slice(2)
writeSync(1, (await new LockManager(url).tryReserve(name, 3_600_000)).owner)
if (ending === "kill")
    process.kill(process.pid, "SIGKILL")
