"use strict"

const native = require("../native.js")
const { DONE } = require("../hold.js")
const { lockOf } = require("../lock.js")

/*
 * Locks of this process that are taken by their names. While nobody else wants such a lock, that changes one word in memory that all threads share, and
 * nothing has to be opened; `src/local/names.rs` has the rules.
 */

/** How many bytes a place has, and how many of them are before the name. */
const PLACE = 64, BEFORE = 4
const LONGEST = PLACE - BEFORE

/** The characters that stand in an id as they are; see lib/manager/names.js. */
const PLAIN = new Uint8Array(128)
for (const character of "!$&'()*+,-.0123456789:;=@ABCDEFGHIJKLMNOPQRSTUVWXYZ[\\]_abcdefghijklmnopqrstuvwxyz|~")
    PLAIN[character.charCodeAt(0)] = 1

const isPlain = (code) => code < 128 && PLAIN[code] === 1

/** Where a name is written while it is held. */
class Place {
    constructor (memory, index, first) {
        this.words  = new Int32Array(memory, index * PLACE, 1)
        this.bytes  = new Uint8Array(memory, index * PLACE + BEFORE, LONGEST)
        this.number = first + index
        /** Who holds it. */
        this.hold   = undefined
    }
}

/** The names that one manager takes. */
class Direct {
    #handle
    #sessionOf
    #buckets
    #tokens
    #places = []
    #free = []

    /**
     * @param {number} handle of a mutex that is open as long as this is used
     * @param {(name: string) => import("../session.js").Session} sessionOf opens a session of a name
     */
    constructor (handle, sessionOf) {
        this.#handle    = handle
        this.#sessionOf = sessionOf
        this.#extend()
    }

    /** @returns {boolean} whether there are more places now */
    #extend () {
        const lent = native.localPlaces(this.#handle)
        if (lent === undefined)
            return false
        this.#buckets ??= new Int32Array(lent.buckets)
        this.#tokens  ??= new BigUint64Array(lent.tokens)
        for (let index = 0; index < lent.places.byteLength / PLACE; index++)
            this.#free.push(new Place(lent.places, index, lent.first))
        this.#places.push(...this.#free)
        return true
    }

    /**
     * Takes a lock if nobody has it and nobody waits.
     * @param {string} name
     * @returns {NameHold | undefined}
     */
    take (name) {
        const { length } = name
        // A name of dots is not its own id.
        if (length === 0 || length > LONGEST || length < 3 && name[0] === "." || this.#free.length === 0 && !this.#extend())
            return undefined
        const place = this.#free[this.#free.length - 1]
        const { bytes } = place
        let hash = 0x811c9dc5
        for (let at = 0; at < length; at++) {
            const code = name.charCodeAt(at)
            if (!isPlain(code))
                return undefined
            bytes[at] = code
            hash = Math.imul(hash ^ code, 0x01000193)
        }
        place.words[0] = length
        const bucket = (hash ^ hash >>> 15) & this.#buckets.length - 1
        if (Atomics.compareExchange(this.#buckets, bucket, 0, place.number) !== 0)
            return undefined
        this.#free.pop()
        return place.hold = new NameHold(this, place, name, bucket, Atomics.add(this.#tokens, 0, 1n))
    }

    /** @returns {boolean} whether the lock of this bucket is free now; false: the lock table decides about it */
    free (place, bucket) {
        if (Atomics.compareExchange(this.#buckets, bucket, place.number, 0) !== place.number)
            return false
        this.#rest(place)
        return true
    }

    #rest (place) {
        place.hold = undefined
        this.#free.push(place)
    }

    isTaken (place, bucket) {
        return Atomics.load(this.#buckets, bucket) === place.number
    }

    /** @returns {import("../hold.js").Hold} what was taken, as one of a session */
    convert (place, name, token) {
        const session = this.#sessionOf(name)
        const ticket = native.localConvertName(place.number, session.model.handle)
        this.#rest(place)
        return session.model.convert(ticket, token)
    }

    /** Whether the name is held here. A hold of it that was stolen may still have its place. */
    holds (name) {
        return this.#places.some(({ hold }) => hold?.name === name && hold.isHeld)
    }

    /** Makes everything that is held one of a session. */
    end () {
        for (const { hold } of this.#places)
            hold?.converted()
    }
}

/**
 * A hold that was taken by name. It is one of a session from when on somebody wants to know more of it than its name, or others want the lock.
 */
class NameHold {
    #direct
    #place
    #bucket
    /** The last token before its own. */
    #before
    #hold
    #isReleased = false
    #unused

    constructor (direct, place, name, bucket, before) {
        this.name    = name
        this.#direct = direct
        this.#place  = place
        this.#bucket = bucket
        this.#before = before
    }

    get handle () {
        return lockOf(this)
    }

    get id () {
        return this.name
    }

    get mode () {
        return "exclusive"
    }

    /** @returns {import("../hold.js").Hold} */
    converted () {
        return this.#hold ??= this.#direct.convert(this.#place, this.name, this.#own)
    }

    get #own () {
        return this.#before + 1n
    }

    get state () {
        return this.#isReleased ? "released" : this.#hold?.state ?? "held"
    }

    get token () {
        return this.#isReleased ? this.#own : this.converted().token
    }

    get signal () {
        return this.#isReleased ? (this.#unused ??= new AbortController()).signal : this.converted().signal
    }

    /** Whether nobody has taken notice of it. */
    get #isAlone () {
        return this.#hold === undefined && this.#direct.isTaken(this.#place, this.#bucket)
    }

    get isHeld () {
        return !this.#isReleased && (this.#isAlone || this.converted().reason === undefined && this.#hold.isHeld)
    }

    /** @throws {Error} why the holder must not begin with its work */
    check () {
        if (!this.#isAlone)
            this.converted().check()
    }

    release () {
        if (this.#isReleased)
            return DONE
        if (this.#hold !== undefined || !this.#direct.free(this.#place, this.#bucket))
            return this.converted().release()
        this.#isReleased = true
        return DONE
    }
}

module.exports = { Direct }
