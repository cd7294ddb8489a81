import { Controller, Get, Injectable, Logger, type OnApplicationBootstrap } from "@nestjs/common"
import { ConfigService } from "@nestjs/config"
import { LockManager, type StoppableRun, type Term } from "ipc-mutex"
import { Leader } from "ipc-mutex/nestjs"
import { setTimeout as sleep } from "node:timers/promises"
import { Accounts } from "./accounts.js"
import { Database } from "./database.js"

@Injectable()
export class Jobs implements OnApplicationBootstrap {
    private readonly logger = new Logger(Jobs.name)

    constructor (
        private readonly accounts: Accounts,
        private readonly database: Database,
        private readonly config: ConfigService,
        private readonly locks: LockManager
    ) {}

    // Not @Scheduled: a decorator's arguments are evaluated before ConfigModule has loaded .env.
    onApplicationBootstrap () {
        const options = { cron: this.config.get<string>("SCHEDULE", "0 3 * * *"), timeZone: "UTC", onError: (error: unknown) => this.logger.error(error) }
        // Not awaited, because the call lasts until the shutdown. An invalid expression ends the process.
        void this.locks.schedule("interest", options, (run) => this.addInterest(run))
    }

    async addInterest (run: StoppableRun) {
        const day = run.period.toISOString().slice(0, 10)
        await this.database.append(`job began ${day}`)
        await this.accounts.book("savings", "interest")
        await this.database.append(`job ended ${day}`)
    }

    @Leader("statistics")
    async report (term: Term) {
        await this.database.append(`term began ${term.token}`)
        try {
            for (;;) {
                await sleep(10_000, undefined, { signal: term.signal })
                console.log("entries:", await this.database.count("entry "))
            }
        }
        finally {
            await this.database.append(`term ended ${term.token}`)
        }
    }
}

@Controller("jobs")
export class JobsController {
    constructor (private readonly locks: LockManager) {}

    /** Each instance gives the same answer, also after a restart. */
    @Get("interest")
    async interest () {
        const run = await this.locks.lastRun("interest")
        return { state: run?.state ?? null, lastSuccess: run?.lastSuccess ?? null, nextRun: await this.locks.nextRun("interest") }
    }
}
