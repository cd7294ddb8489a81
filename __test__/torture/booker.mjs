// The flow of a client that reserves names. It extends, repeats, releases or abandons a reservation, or passes its owner on to any other client.
// The calls for one owner follow each other, and end with the first that fails. bookings.mjs relies on that.
import { readFileSync, renameSync, writeFileSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import { now } from "../support/history.mjs"
import { PARTS } from "./named.mjs"
import { LockManager } from "./product.mjs"

const NAMES = 2

export class Booker {
    #flow
    #say
    #locks
    #names
    #mailbox
    #calls = 0

    /**
     * @param {object} flow of client.mjs, for its name, its randomness and its handling of errors
     * @param {{ urls: string[], bookings: { prefix: string, mailbox: string } }} settings
     * @param {(kind: string, details: object) => void} say
     */
    constructor (flow, { urls, bookings: { prefix, mailbox } }, say) {
        const [ , before, , query = "" ] = PARTS.exec(urls[0])
        this.#flow = flow
        this.#say = say
        this.#locks = new LockManager(before + query).on("error", () => {})
        this.#names = Array.from({ length: NAMES }, (_, at) => `${prefix}${at}`)
        this.#mailbox = mailbox
    }

    /** @param {() => boolean} isStopping */
    async run (isStopping) {
        const flow = this.#flow
        while (!isStopping()) {
            await this.#step(flow.pick(this.#names)).catch((error) => flow.failed(error))
            await sleep(20 + flow.random() * 80)
        }
        for (const name of this.#names)
            await this.#takeLast(name)
        await flow.timed("close", 30_000, this.#locks.close()).catch((error) => flow.failed(error))
    }

    /** A name that stays blocked keeps the client from leaving, which fails the torture. */
    async #takeLast (name) {
        do
            try {
                return await this.#release(await this.#take(name, 1000, 10_000))
            }
            catch (error) {
                this.#flow.failed(error)
                await sleep(50)
            }
        while (process.connected)
    }

    async #step (name) {
        const flow = this.#flow, owner = this.#collect(name)
        const reservation = owner === undefined
            ? await this.#take(name, this.#length(), flow.random() < 0.3 ? Math.floor(flow.random() * 400) : undefined)
            : await this.#record({ call: "adopt", name, owner }, () => this.#locks.reservation(name, { owner }))
        if (reservation === null)
            await this.#record({ call: "look", name }, () => this.#locks.reservation(name))
        else
            await this.#use(reservation)
    }

    async #use (reservation) {
        const flow = this.#flow, { name, owner } = reservation, ms = this.#length(), change = flow.random()
        await sleep(flow.random() * 60)
        if (change < 0.3)
            await this.#record({ call: "extend", name, owner, ms, token: reservation.token }, () => reservation.extend(ms).then(() => reservation))
        else if (change < 0.4)
            reservation = await this.#record({ call: "repeat", name, owner, ms }, () => this.#locks.tryReserve(name, ms, { owner }))
        const fate = flow.random()
        if (reservation === null || fate < 0.1)
            return
        if (fate < 0.4)
            return this.#passOn(reservation)
        // This release comes late, when the name may have its next owner.
        if (fate < 0.5)
            await sleep(Math.max(0, reservation.expires - Date.now()) + flow.random() * 200)
        await this.#release(reservation)
    }

    #length () {
        return 20 + Math.floor(this.#flow.random() ** 2 * 1000)
    }

    #take (name, ms, timeout) {
        const owner = `${this.#flow.owner}/${this.#calls}`
        return this.#record({ call: "take", name, owner, ms },
            () => timeout === undefined ? this.#locks.tryReserve(name, ms, { owner }) : this.#locks.reserve(name, ms, { owner, timeout }))
    }

    #release (reservation) {
        const { name, owner, token } = reservation
        return this.#record({ call: "release", name, owner, ms: 0, token }, () => reservation.release().then(() => null))
    }

    /** The pause lets another client come first. */
    #passOn ({ name, owner }) {
        const draft = `${this.#mailbox}-${this.#flow.owner}`
        writeFileSync(draft, owner)
        renameSync(draft, `${this.#mailbox}-${name}`)
        return sleep(200)
    }

    /** The owner that was last passed on for the name. Only one client gets it. */
    #collect (name) {
        const own = `${this.#mailbox}-${this.#flow.owner}`
        try {
            renameSync(`${this.#mailbox}-${name}`, own)
        }
        catch (error) {
            if (error.code === "ENOENT")
                return undefined
            throw error
        }
        return readFileSync(own, "utf8")
    }

    /** Writes one line before a call, and one after it unless it fails. */
    async #record ({ token, ...details }, call) {
        const number = this.#calls++
        this.#say("booking", { number, by: this.#flow.owner, token: token?.toString(), ...details })
        const found = await this.#flow.timed(`a reservation's ${details.call}`, 40_000, call())
        // `Date.now()` rounds down, and is read second: `until` is never later than `expires`.
        const until = found && now() + BigInt(found.expires - Date.now() - 1) * 1_000_000n
        this.#say("booked", { number, found: found && { owner: found.owner, token: String(found.token), until: String(until) } })
        return found
    }
}
