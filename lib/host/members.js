"use strict"

/** What can be in one list of `Members` at a time. */
class Member {
    constructor () {
        this.among  = undefined
        this.before = undefined
        this.after  = undefined
    }
}

/** Objects in the order in which they were added. A `Set` would make an uncontended `lock()` take half as long again. */
class Members {
    #first
    #last
    size = 0

    get first () {
        return this.#first
    }

    add (member) {
        member.among = this
        member.before = this.#last
        if (this.#last === undefined)
            this.#first = member
        else
            this.#last.after = member
        this.#last = member
        this.size++
    }

    delete (member) {
        if (member.among !== this)
            return
        const { before, after } = member
        if (before === undefined)
            this.#first = after
        else
            before.after = after
        if (after === undefined)
            this.#last = before
        else
            after.before = before
        member.among = member.before = member.after = undefined
        this.size--
    }

    /** Nobody may leave while this goes on. */
    * [Symbol.iterator] () {
        for (let member = this.#first; member !== undefined; member = member.after)
            yield member
    }
}

module.exports = { Member, Members }
