// A user's program that compiles with 2.3.0. If it fails, change the typings and not this file.
import { LockManager } from "ipc-mutex"
import type { LeadOptions, Term } from "ipc-mutex"

declare function relay (term: Term): Promise<number>

const locks = new LockManager("redis://localhost")
const optionsOf = (retry?: boolean): LeadOptions => ({ retry, onError: (error) => console.error(error.code) })

export const leaders: Promise<number | undefined>[] = [
    locks.lead("outbox", { retry: true }, relay),
    locks.lead("mail", { retry: true, onError: (error: RangeError) => console.error(error.message) }, relay),
    locks.lead("index", optionsOf(), relay)
]

export const period: Promise<Date | null> = locks.lastPeriod("report")
