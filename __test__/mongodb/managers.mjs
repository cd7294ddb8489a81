// Managers for the tests of MongoDB.
import { apart, managerAt } from "../mysql/managers.mjs"

export { cycle, failure, managerAt } from "../mysql/managers.mjs"

export const HOUR = 3_600_000
export const LONG = Object.freeze({ timeout: 180_000, every: 50 })

export const names = (length, prefix = "name") => Array.from({ length }, (_, at) => `${prefix}-${at}`)

/** Stands for one process. The arguments after `server` are those of its `uri()`. */
export const manager = (t, server, params, where) => managerAt(t, server.uri({ ...apart(), ...params }, where))
