// @ts-check
"use strict"

/** The largest cookie; see `src/binding/table.rs`. A cookie is the number by which the lock table's answer names a request. */
const LAST_COOKIE = 2 ** 31 - 1
/** The smallest length of the array of requests. Each length is a power of two, so a bit mask turns a cookie into an index. */
const FEWEST_PLACES = 256

/** @param {number} length */
const places = (length) => new Array(length).fill(undefined)

/**
 * A map from cookie (`request.key`) to request, for the requests of this thread that the lock table of `spm:` has not answered.
 * The low bits of a cookie are its place (its index) in an array, which is at most half full.
 * A `Map` would add a tenth to the time that it takes to pass a lock to the next waiter.
 * @template {{ key: number }} Request
 */
class Waiters {
    /** @type {Array<Request | undefined>} */
    #places = places(FEWEST_PLACES)
    #size = 0
    #lastCookie = 0

    /** Gives a cookie whose place is free. Cookies count up and repeat only after about a billion requests, so no late answer can name this one. */
    freeCookie () {
        do
            this.#lastCookie = this.#lastCookie === LAST_COOKIE ? 1 : this.#lastCookie + 1
        while (this.#places[this.#placeOf(this.#lastCookie)] !== undefined)
        return this.#lastCookie
    }

    /** @param {Request} request its `key` is the latest result of `freeCookie()` */
    add (request) {
        this.#places[this.#placeOf(request.key)] = request
        if (2 * ++this.#size > this.#places.length)
            this.#resize(2 * this.#places.length)
    }

    /** @param {number} cookie */
    get (cookie) {
        const request = this.#places[this.#placeOf(cookie)]
        return request?.key === cookie ? request : undefined
    }

    /** @param {number} cookie */
    delete (cookie) {
        if (this.get(cookie) === undefined)
            return
        this.#places[this.#placeOf(cookie)] = undefined
        if (--this.#size === 0 && this.#places.length > FEWEST_PLACES)
            this.#resize(FEWEST_PLACES)
    }

    /** @param {number} cookie */
    #placeOf (cookie) {
        return cookie & this.#places.length - 1
    }

    /**
     * Moves the requests into a new array. They cannot collide: cookies with different places also have different places in a longer array.
     * @param {number} length
     */
    #resize (length) {
        const before = this.#places
        this.#places = places(length)
        for (const request of before)
            if (request !== undefined)
                this.#places[this.#placeOf(request.key)] = request
    }
}

module.exports = { Waiters }
