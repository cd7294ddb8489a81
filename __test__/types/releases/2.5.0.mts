// A user's program that compiles with 2.5.0. If it fails, change the typings and not this file.
import { LockManager } from "ipc-mutex"
import type { Lock, ScheduleOptions, ScheduledRun } from "ipc-mutex"
import { Scheduled, currentLock } from "ipc-mutex/nestjs"

const locks = new LockManager("redis://localhost")

const monthly: ScheduleOptions = {
    cron: "0 3 1 * *", timeZone: "Europe/Berlin", retry: true, catchUp: "each", maxDelay: 86_400_000, maxHold: 60_000,
    signal: new AbortController().signal, onError: (error) => void error.message
}

const bill = async (run: ScheduledRun): Promise<[ Lock, Date, bigint, AbortSignal ]> => [ run, run.period, run.token, run.signal ]

export const ended: Promise<void> = locks.schedule("bill", monthly, bill)
export const sweep = (timeZone?: string) => locks.schedule("sweep", { cron: "0 * * * *", timeZone, catchUp: "latest" }, ({ period }) => period.getTime())
export const next: Promise<Date | null> = locks.nextRun("bill")

export const decorator = Scheduled("report", monthly)
export const currentPeriod = (): Date | undefined => currentLock<ScheduledRun>()?.period

export const mock: Pick<LockManager, "schedule" | "nextRun"> = { schedule: async () => {}, nextRun: async () => null }
