// @ts-check
"use strict"

/* Finds the calls whose function cannot read its fencing token. On advisory locks, where a token costs a commit, only a query draws theirs. */

/** The value of the option `token` in such a call. Registered, because a test runner may load this file more than once. */
const UNREAD = Symbol.for("ipc-mutex: unread token")

/** Not the function's own `toString`, which can say anything. */
const { toString } = Function.prototype

/** Only an arrow function lacks `arguments`. The source of a bound function or a proxy is native code. */
const NO_PARAMETERS = /^(?:async\s*)?\(\s*\)\s*=>/

/** @param {Function} fn */
const ignoresLock = (fn) => NO_PARAMETERS.test(toString.call(fn))

/**
 * @template {{ token?: unknown }} Given
 * @param {Given | undefined} given the checked options of a call
 * @param {Function} fn must be the only code of the user's that gets the lock
 * @param {{ hashesNames?: boolean }} target what the URL means
 * @returns {Given | undefined} the same options, with the token marked as unread if it is
 */
function optionsFor (given, fn, target) {
    const isUnread = target.hashesNames === true && given?.token === undefined && ignoresLock(fn)
    return isUnread ? /** @type {Given} */ ({ ...given, token: UNREAD }) : given
}

module.exports = { UNREAD, ignoresLock, optionsFor }
