// A user's program that compiles with 2.8.0. If it fails, change the typings and not this file.
import { LockManager, type StoppableRun } from "ipc-mutex"

const locks = LockManager.fromPostgres({ host: "db", port: 5432 }, { table: true, detectDeadlocks: true })
const report = async (run: StoppableRun) => run.stopping.aborted

void locks.schedule("report", { cron: "@daily", retry: true }, report)
void locks.runNow("report")

export const add = async (): Promise<number> => locks.withLock("cart", () => 1)
export const isWanted: Promise<boolean> = locks.isLocked("wanted:upload")
