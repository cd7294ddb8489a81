// A user's program that compiles with 2.9.0. If it fails, change the typings and not this file.
import { LockManager, MutexError, type WithFinished } from "ipc-mutex"
import { measureLocks, type MeasureOptions, type PromClient } from "ipc-mutex/prometheus"
import { allServersCloser, onShutdown, serverCloser, type HttpServer, type OnShutdownOptions } from "ipc-mutex/shutdown"

declare const client: PromClient
declare const server: HttpServer

const locks = new LockManager("redis://db", { prefix: "shop:" })
const measured: MeasureOptions = { registry: client.register, locks, leaders: [ "relay" ], schedules: [ "report" ], jobs: { backup: 86_400_000 } }
const stopMeasuring: () => void = measureLocks(client, measured)
const closers: Array<() => Promise<void>> = [ serverCloser(server), allServersCloser() ]
const deadline: OnShutdownOptions = { timeout: 10_000 }

onShutdown(stopMeasuring)
onShutdown(async () => {
    await Promise.all(closers.map((close) => close()))
    await locks.shutdown()
}, deadline)

export const total: Promise<number | undefined> = locks.withLock("cart", () => 1).catch((error: unknown) => {
    if (error instanceof MutexError && error.finished)
        return (error as WithFinished<number>).finished?.value
    throw error
})
