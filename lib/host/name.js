// @ts-check
"use strict"

/*
 * Compares host names that may be abbreviated. With PostgreSQL's advisory locks, a holder's host is part of its session's `application_name`, whose length
 * is limited. A long host name therefore appears in several spellings: without its domain, cut to its start, or as `<start>~<end>` with an end of any
 * length. crates/postgres/src/mutex/label.rs writes these spellings.
 */

/** How many leading characters of a host name every abbreviation keeps. */
const START = 28

/** @param {string} host */
const withoutDomain = (host) => /^[^~]*\.[a-z]*$/i.test(host) ? host.slice(0, Math.max(START, host.indexOf("."))) : host

/**
 * @param {string} short
 * @param {string} long
 */
function abbreviates (short, long) {
    const [ start, end ] = short.split("~"), kept = withoutDomain(long)
    return short === kept || end !== undefined && kept.startsWith(start) && kept.endsWith(end)
}

/**
 * Whether two names can stand for one host. Each may be complete or abbreviated.
 * A name that is merely cut to its start does not match the longer name. The pods of one service share that start, and often have equal pids too, so a
 * match could confuse one pod's process with another's.
 * @param {string | undefined} one
 * @param {string | undefined} other
 * @param {boolean} [isAdvisory] false for a store that shows whole names
 */
function isHost (one, other, isAdvisory = true) {
    return one === other || isAdvisory && one !== undefined && other !== undefined && (abbreviates(one, other) || abbreviates(other, one))
}

module.exports = { isHost }
