// @ts-check
"use strict"

/*
 * `error.finished`. Programs compare a rejection with `lock.signal.reason` or with what their function threw, so no error is copied. One object
 * can therefore reject several calls: it passes through an outer call, or ends a hold that nested calls share. A property cannot tell which caller
 * reads it. So an error has `finished` only while exactly one call has rejected with it.
 */

/** @typedef {{ value: unknown }} Finished */

/** Marks the getter. A program may have a `finished` of its own, and an error may come from another copy of the package. */
const OURS = Symbol.for("ipc-mutex.finished")

/** @type {WeakMap<object, Finished | undefined>} the errors with which a call has rejected */
const rejections = new WeakMap()

/** An accessor, because `util.inspect()` with `showHidden` prints the value of a data property. */
const PROPERTY = {
    configurable: true,
    get: Object.assign(/** @this {object} */ function () { return rejections.get(this) }, { [OURS]: true }),
    /**
     * @this {object}
     * @param {unknown} value
     */
    set (value) {
        Object.defineProperty(this, "finished", { value, configurable: true, enumerable: true, writable: true })
    }
}

/**
 * Prepares the error with which a call that takes a function rejects. Each such call passes each of its rejections through here, once.
 * @template T
 * @param {T} error
 * @param {Finished} [finished] if the call's function has returned
 * @returns {T} the same
 */
function rejection (error, finished) {
    const object = Object(error)
    if (object !== error)
        return error
    const shown = rejections.has(object) ? undefined : finished
    rejections.set(object, shown)
    try {
        const present = Object.getOwnPropertyDescriptor(object, "finished")
        if (present === undefined && shown !== undefined)
            Object.defineProperty(object, "finished", PROPERTY)
        else if (present?.get !== undefined && OURS in present.get)
            delete object.finished
    }
    catch {
        // The error may be frozen, or a proxy.
    }
    return error
}

module.exports = { rejection }
