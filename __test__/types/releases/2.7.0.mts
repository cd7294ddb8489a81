// A user's program that compiles with 2.7.0. If it fails, change the typings and not this file.
import { LockManager, type ScheduleOptions } from "ipc-mutex"

declare const isEager: boolean | undefined
declare function traced<A extends unknown[], R> (fn: (...args: A) => Promise<R>): (...args: A) => Promise<R>

const locks = new LockManager("spm:"), options = { cron: "@every 10m", immediately: true, retry: true } satisfies ScheduleOptions
void locks.schedule("a", options, traced(async (run) => [ run.period, run.stopping.aborted ]))
void locks.schedule("a", { ...options, immediately: isEager }, () => {})
// @ts-expect-error the option is a boolean
void locks.schedule("a", { ...options, immediately: "yes" }, () => {})

export const times: Date[] = LockManager.previewSchedule(options)
