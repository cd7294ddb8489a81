"use strict"

/** First in, first out; quick at that, also when it is long. */
class Line {
    #items = []
    #first = 0

    get length () {
        return this.#items.length - this.#first
    }

    push (item) {
        this.#items.push(item)
    }

    /** @returns {unknown} undefined if it is empty */
    shift () {
        if (this.length === 0)
            return undefined
        const item = this.#items[this.#first]
        this.#items[this.#first++] = undefined
        // Moving the rest costs no more than the shifts since the last move.
        if (this.length === 0 || this.#first >= Math.max(1024, this.length)) {
            this.#items.splice(0, this.#first)
            this.#first = 0
        }
        return item
    }

    /** Removes an item if it is there; quick for the first one. */
    delete (item) {
        const at = this.#items.indexOf(item, this.#first)
        if (at === this.#first)
            this.shift()
        else if (at >= 0)
            this.#items.splice(at, 1)
    }
}

module.exports = { Line }
