// The same program in CommonJS.
"use strict"
const { LockManager } = require("ipc-mutex")

new LockManager("spm:").withLock("report", (lock) => console.log(lock.mode))
