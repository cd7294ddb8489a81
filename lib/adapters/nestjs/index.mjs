// @ts-check
// The entry point `ipc-mutex/nestjs` for ECMAScript modules. It does not import index.js, which loads NestJS with require().
// NestJS 12 consists of ECMAScript modules, which require() cannot load under Jest, or while they are being imported.
import { Catch, Inject, Logger, Optional } from "@nestjs/common"
import { ModulesContainer } from "@nestjs/core"
import decorators from "./decorators.js"
import filters from "./filter.js"
import modules from "./module.js"

export const { currentLock } = decorators
export const { Leader, Locked, Once, Scheduled } = decorators.decoratorsFor({ Inject, Optional })
export const LockBusyFilter = filters.filterFor({ Catch })
export const LocksModule = modules.moduleFor({ Logger, ModulesContainer })
