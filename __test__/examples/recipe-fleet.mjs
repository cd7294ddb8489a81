// Processes of recipe-instance.mjs that share real locks. The test performs their steps, so it can fail or delay any one of them.
import { randomUUID } from "node:crypto"
import { LockManager } from "../../index.mjs"
import { startChild, waitFor } from "../support/children.mjs"
import { atEnd } from "../support/ending.mjs"
import { lockFolder } from "../support/lock-folder.mjs"

class Instance {
    #faults = new Map()
    #counts = {}
    #steps

    constructor (child, locks) {
        Object.assign(this, { child, locks })
        this.#serve()
    }

    /** Sets the functions that perform the steps, and counts their calls anew: "read 2" is the second call of `read`. */
    use (steps) {
        this.#steps = { lock () {}, ...steps }
        this.#counts = {}
        this.#faults.clear()
    }

    /** Resolves to the result of a command, or to the code or message of its error. */
    async call (command, ...args) {
        const id = randomUUID()
        await this.child.send({ id, command, args })
        return (await this.child.message(id)).value
    }

    /** Fails a call. With `isPerformed`, the step takes effect, and only its answer is lost. */
    fail (call, { isPerformed = false } = {}) {
        this.#faults.set(call, async (perform) => {
            if (isPerformed)
                await perform()
            throw new Error(`${call} failed`)
        })
    }

    /** Delays a call, or with `isPerformed` its answer. Resolves when the call has arrived, to the function that lets it continue. */
    delay (call, { isPerformed = false } = {}) {
        let resume
        this.#faults.set(call, async (perform) => {
            const value = isPerformed && await perform()
            await new Promise((resolve) => { resume = resolve })
            return isPerformed ? value : perform()
        })
        return waitFor(() => resume, { what: call })
    }

    waitsFor (name) {
        const isMine = (waiter) => waiter.name === name && waiter.pid === this.child.pid
        return waitFor(async () => (await this.locks.query()).pending.some(isMine), { what: `a waiter for ${name}` })
    }

    async loses (name) {
        await this.locks.withLock(name, { steal: true }, () => waitFor(() => this.call("hasLostLock"), { what: `the loss of ${name}` }))
    }

    async #serve () {
        // message() rejects when the process has ended.
        for (let message; (message = await this.child.message("step", { timeout: 3_600_000 }).catch(() => null));) {
            const { id, step, args } = message, perform = async () => this.#steps[step](...args)
            this.#counts[step] = (this.#counts[step] ?? 0) + 1
            const result = this.#faults.get(`${step} ${this.#counts[step]}`)?.(perform) ?? perform()
            result.then((value) => this.child.send({ id, value }), (error) => this.child.send({ id, error: error.message }))
        }
    }
}

export async function startFleet (t, size) {
    const url = `lpm:?dir=${encodeURIComponent(lockFolder({ after: (remove) => atEnd(t, remove) }))}`, locks = new LockManager(url)
    atEnd(t, () => locks.close())
    return Promise.all(Array.from({ length: size }, async () => {
        const child = await startChild((end) => atEnd(t, end), new URL("recipe-instance.mjs", import.meta.url), [ url ], { fairShare: true })
        const instance = new Instance(child, locks)
        await instance.child.message("ready")
        return instance
    }))
}
