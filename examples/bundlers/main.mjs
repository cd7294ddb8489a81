// The program that the recipes bundle. Copy this folder, install ipc-mutex and your bundler there, and run its commands from recipes.sh.
import { LockManager } from "ipc-mutex"

const locks = new LockManager("spm:")
console.log(await locks.withLock("report", (lock) => lock.mode))
await locks.shutdown()
