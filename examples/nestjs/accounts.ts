import { Body, Controller, Get, Injectable, Param, Post } from "@nestjs/common"
import { LockManager } from "ipc-mutex"
import { Locked, currentLock } from "ipc-mutex/nestjs"
import { Database } from "./database.js"

const account = (id: string) => `account:${id}`

@Injectable()
export class Accounts {
    constructor (private readonly database: Database) {}

    @Locked(account)
    async book (id: string, text: string) {
        return await this.append(id, text)
    }

    /** A payment and its fee get consecutive numbers. */
    @Locked(account)
    async pay (id: string, amount: number) {
        return [ await this.append(id, `payment of ${amount}`), await this.append(id, "fee") ]
    }

    /** Gives the entry the account's next number. The caller holds the account's lock. */
    private async append (id: string, text: string) {
        const start = `entry ${JSON.stringify(id)} `
        const number = await this.database.count(start) + 1
        currentLock()?.signal.throwIfAborted()
        await this.database.append(`${start}${number} ${JSON.stringify(text)}`)
        return number
    }
}

@Controller("accounts")
export class AccountsController {
    constructor (private readonly accounts: Accounts, private readonly locks: LockManager) {}

    @Post(":id/payments")
    pay (@Param("id") id: string, @Body("amount") amount: number) {
        return this.accounts.pay(id, amount)
    }

    @Get(":id/busy")
    isBusy (@Param("id") id: string) {
        return this.locks.isLocked(account(id))
    }
}
