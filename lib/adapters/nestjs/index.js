// @ts-check
"use strict"

/* The entry point `ipc-mutex/nestjs` for CommonJS. It loads NestJS and passes it to the other files. index.d.ts has the documentation. */

const { Catch, Inject, Logger, Optional } = require("@nestjs/common")
const { ModulesContainer } = require("@nestjs/core")
const { currentLock, decoratorsFor } = require("./decorators.js")
const { filterFor } = require("./filter.js")
const { moduleFor } = require("./module.js")

const { Leader, Locked, Once, Scheduled } = decoratorsFor({ Inject, Optional })
const LockBusyFilter = filterFor({ Catch })
const LocksModule = moduleFor({ Logger, ModulesContainer })

module.exports = { Leader, LockBusyFilter, Locked, LocksModule, Once, Scheduled, currentLock }
