// A user's program that compiles with 2.4.0. If it fails, change the typings and not this file.
import { LockManager } from "ipc-mutex"
import type { JobRun, OnceResult } from "ipc-mutex"
import { Once } from "ipc-mutex/nestjs"

const locks = new LockManager("mongodb://localhost/shop")

export const bill = (record?: boolean): Promise<OnceResult<number>> => locks.once("bill", { every: 86_400_000, record }, () => 1)
export const decorator = Once("report", { every: 86_400_000, record: true })

const COLOURS: Record<JobRun["state"], string> = { running: "blue", succeeded: "green", failed: "red", interrupted: "red" }

export async function row (): Promise<[ string, Date, Date, Date | undefined, Date | null, string, number, string | undefined, number | undefined ] | null> {
    const run: JobRun | null = await locks.lastRun("bill")
    return run && [ COLOURS[run.state], run.period, run.startedAt, run.endedAt, run.lastSuccess, run.host, run.pid, run.label, run.exitCode ]
}
