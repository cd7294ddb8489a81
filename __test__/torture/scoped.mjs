// Calls of withLock() in the shape of locks, so that the torture holds and judges them as any other hold.
// The functions take turns: one reads its lock, one cannot and gets its token from a query, and one has no token at all.
import { LockManager } from "./product.mjs"
import { PARTS } from "./named.mjs"

/** More names than a manager on `lpm:` keeps open. */
const OTHER_NAMES = 20

export class Scoped {
    #locks
    #label
    #otherNames
    #calls = 0
    /** Ends the function of the last call. */
    #end

    constructor (url, options) {
        const [ , before, id, query = "" ] = PARTS.exec(url)
        this.id = id
        this.#label = options.label
        this.#otherNames = url.startsWith("lpm:") ? OTHER_NAMES : 0
        this.#locks = new LockManager(before + query, options)
    }

    /** Adds no listener, which would make each call draw its token. */
    on () {}

    open () {
        return this.#locks.open()
    }

    async lock (options) {
        // So the name has to be opened anew.
        for (let number = 0; number < this.#otherNames; number++)
            await this.#locks.withLock(`other-${this.#label}-${number}`, () => {})
        const turn = ++this.#calls % 3
        // Only the lock's own signal tells at once that its limit has ended it.
        return turn === 0 || options.maxHold !== undefined ? this.#reading(options) : this.#blind(options, turn === 1 && !options.shared)
    }

    tryLock (options) {
        return this.#locks.tryLock(this.id, options)
    }

    close () {
        const closed = this.#locks.close()
        // A function that runs keeps the process alive.
        this.#end?.()
        return closed
    }

    /** @returns {() => Promise<void>} a `release()` that ends the function, and settles with its call */
    #releasing (end, callOf) {
        this.#end = end
        return () => {
            end()
            return callOf()
        }
    }

    #reading (options) {
        return new Promise((resolve, reject) => {
            const call = this.#locks.withLock(this.id, options, (lock) => new Promise((end) => resolve({
                id: this.id,
                token: lock.token,
                get signal () { return lock.signal },
                extend: (length) => lock.extend(length),
                release: this.#releasing(end, () => call)
            })))
            call.catch(reject)
        })
    }

    #blind (options, queries) {
        const { id } = this, locks = this.#locks, lost = new AbortController()
        let isReleased = false
        const signal = {
            // The call rejects some microtasks after the loss.
            get aborted () { return lost.signal.aborted || !isReleased && !locks.isHeld(id) },
            get reason () { return lost.signal.reason },
            addEventListener: (...given) => lost.signal.addEventListener(...given)
        }
        return new Promise((resolve, reject) => {
            const call = locks.withLock(id, { ...options, rejectOnLoss: true }, async () => {
                const leader = queries ? await locks.leader(id) : null
                // After a loss that nobody has noticed yet, the leader is another flow.
                const token = leader?.label === this.#label ? leader.token : undefined
                await new Promise((end) => resolve({ id, token, isBlind: true, signal, release: this.#releasing(end, () => call) }))
                isReleased = true
            })
            call.catch((error) => {
                lost.abort(error)
                reject(error)
            })
        })
    }
}
