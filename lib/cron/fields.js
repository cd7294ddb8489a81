// @ts-check
"use strict"

/* Reads and rewrites the fields of a cron pattern. Fields are separated by single spaces. */

/** @typedef {{ name: string, first: number, last: number, text: string }} Field */

const FIELDS = [
    { name: "seconds", first: 0, last: 59 },
    { name: "minutes", first: 0, last: 59 },
    { name: "hours", first: 0, last: 23 },
    { name: "days", first: 1, last: 31 },
    { name: "months", first: 1, last: 12 },
    { name: "weekdays", first: 0, last: 6 }
]
const WEEKDAYS = "SUN MON TUE WED THU FRI SAT".split(" ")
const MONTHS = "JAN FEB MAR APR MAY JUN JUL AUG SEP OCT NOV DEC".split(" ")

/**
 * @param {string} cron has five or six fields
 * @returns {Field[]}
 */
const fieldsOf = (cron) => cron.split(" ").map((text, at, all) => {
    const { name, first, last } = FIELDS[FIELDS.length - all.length + at]
    return { name, first, last, text }
})

/**
 * @param {string} cron has five or six fields
 * @param {Record<string, string>} texts that replace fields, by the field's name
 */
const withFields = (cron, texts) => fieldsOf(cron).map(({ name, text }) => texts[name] ?? text).join(" ")

/** @param {string} word a number, a month or a weekday */
function numberOf (word) {
    const name = word.slice(0, 3).toUpperCase()
    return /^\d/.test(word) ? Number(word) : Math.max(WEEKDAYS.indexOf(name), MONTHS.indexOf(name) + 1)
}

/**
 * The values that a valid field selects, without entries that depend on the month, such as `L`, `15W` and `MON#1`.
 * @param {Field} field
 */
function valuesOf ({ name, first, last, text }) {
    /** @type {Set<number>} */
    const values = new Set(), isWeekdays = name === "weekdays"
    for (const entry of text.replace(/^\+/, "").split(",")) {
        if (name !== "months" && /#|[LW]$/i.test(entry))
            continue
        const [ range, step ] = entry.split("/"), isOpen = /^[*?]?$/.test(range)
        const [ from, to = step ? Math.max(from, last) : from ] = isOpen ? [ first, isWeekdays ? 7 : last ] : range.split("-").map(numberOf)
        // SUN is 0, so a range such as `FRI-SUN` ends below its start. No other valid range does, so such an end is read as 7.
        for (let value = from; value <= (to < from ? 7 : to); value += Number(step ?? 1))
            values.add(isWeekdays ? value % 7 : value)
    }
    return values
}

/** @param {Field} field */
const hasAllValues = (field) => field.text === "*" || valuesOf(field).size > field.last - field.first

/**
 * Writes the numbers of weekdays as names.
 * @param {string} text
 * @param {0 | 1} sunday Sunday's number: 1 in Quartz and AWS
 */
const withWeekdayNames = (text, sunday) => text
    .replace(/(?<![\d-])0*7\/\d+/g, "7")
    .replace(/(?<![\d/#])0*([1-7])(?!\d)(L?)/gi, (_, number, isLast) => `${WEEKDAYS[(number - sunday) % 7]}${isLast && "#L"}`)

/**
 * Whether the weekdays may be numbered as in Quartz, where Sunday is 1. A `?` as the day of the month suggests Quartz.
 * A 0 rules that out, because Quartz has no weekday 0. With names of weekdays, there is no doubt either.
 * @param {Field[]} fields
 */
function mayHaveQuartzWeekdays (fields) {
    const [ days, , weekdays ] = fields.slice(-3)
    return days.text === "?" && !/\b0+(?!\d)|[a-z]{3}/i.test(weekdays.text)
}

module.exports = { FIELDS, fieldsOf, hasAllValues, mayHaveQuartzWeekdays, valuesOf, withFields, withWeekdayNames }
