import type { INestApplication } from "@nestjs/common" with { "resolution-mode": "import" }
import { LockManager, type LockSet, type ScheduledRun, type Term } from "ipc-mutex"
import { Leader, LockBusyFilter, Locked, LocksModule, Once, Scheduled, currentLock } from "ipc-mutex/nestjs"

LocksModule.forRoot({ url: "redis://localhost", prefix: "shop:", reentrant: true })
LocksModule.forRootAsync({ inject: [ "url" ], useFactory: async (url: string) => new LockManager(url) })
// @ts-expect-error -- the URL is missing
LocksModule.forRoot({ prefix: "shop:" })

export const answerBusy = (app: INestApplication) => app.useGlobalFilters(new LockBusyFilter())

export class Orders {
    @Locked((id: string) => `order:${id}`, { timeout: 10_000, token: false })
    async pay (id: string, amount: number) {
        currentLock()?.signal.throwIfAborted()
        return `${id} ${amount}`
    }

    @Locked((id: string) => `chat:${id}`, { interrupt: true, interruptible: true })
    async answer (id: string) {
        return currentLock()?.stopping.aborted ? undefined : id
    }

    @Locked([ "a", "b" ], { timeout: 10_000 })
    async move () {
        return currentLock<LockSet>()?.tokens
    }

    @Once("report", { every: 1000, timeZone: "UTC", retry: true })
    async report () {}

    @Scheduled("bill", { cron: "0 3 1 * *", timeZone: "Europe/Berlin", retry: true })
    async bill (run: ScheduledRun) {
        return [ run.period, currentLock<ScheduledRun>()?.period ]
    }

    @Leader("clock")
    async tick (term: Term) {
        return term.token
    }

    // @ts-expect-error -- its callers would get a promise
    @Locked("a")
    count () {
        return 1
    }
}

// @ts-expect-error -- the period is missing
Once("report", {})
// @ts-expect-error -- the pattern is missing
Scheduled("bill", {})
