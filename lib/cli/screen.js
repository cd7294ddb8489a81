// @ts-check
"use strict"

// Lays out tables for a terminal.

const { oneLine } = require("./say.js")

/** @typedef {{ text: string, isRow?: boolean }} Line a line of output. `isRow` is not set for headings, notes, and a long name on a line of its own */
/** @typedef {{ columns: number, rows: number }} Size */

const GAP = "  "
/** Characters that take two columns of a terminal: East Asian scripts, full-width forms and emoji. */
const WIDE = /[\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6\u{20000}-\u{3fffd}\p{Emoji_Presentation}]/gu

/** @returns {Size} the size of standard output's terminal; 80 by 24 if the terminal does not know its size and reports 0 */
const screenSize = () => ({ columns: process.stdout.columns || 80, rows: process.stdout.rows || 24 })

/** @param {string} text */
const widthOf = (text) => /^[ -~]*$/.test(text) ? text.length : [ ...text.replace(/\p{Mn}/gu, "").replace(WIDE, "  ") ].length

/** @param {number[]} numbers may be too many to spread into `Math.max()` */
const largest = (numbers) => numbers.reduce((most, number) => Math.max(most, number), 0)

/**
 * Shortens text to `width` by cutting out its middle. More of the end is kept, because the names of pods differ at the end, and a pid stands there.
 * @param {string} text
 * @param {number} width
 */
function shortened (text, width) {
    if (widthOf(text) <= width)
        return text
    const characters = [ ...text ], start = characters.slice(0, Math.floor(width / 4)).join(""), end = characters.slice(-width)
    while (widthOf(`${start}…${end.join("")}`) > width)
        end.shift()
    return `${start}…${end.join("")}`
}

/**
 * @typedef {object} Layout
 * @property {number} columns of the terminal
 * @property {Record<string, number>} least by heading, the widths to which columns may shrink. Spare room goes to these columns in the order of the keys
 * @property {string[]} [optional] the columns that appear only if a row has something for them
 * @property {string[]} [dispensable] the columns that are dropped, in this order, if more names then fit into the first column.
 * An empty one is also dropped if any cell would be shortened
 * @property {string[]} [secondary] the columns that are dropped if fewer cells are then shortened in the column that `least` lists first
 */

/**
 * The first column has names, which are never cut. A name that is too long gets a line of its own, above the other cells of its row.
 * @param {string[]} headings
 * @param {string[][]} rows
 * @param {Layout} layout
 * @returns {Line[]}
 */
function table (headings, rows, { columns, least, optional = [], dispensable = [], secondary = [] }) {
    const all = [ headings, ...rows.map((cells) => cells.map(oneLine)) ]
    /** @param {string} heading */
    const isEmpty = (heading) => rows.every((cells) => cells[headings.indexOf(heading)] === "")
    /** @param {string[]} absent */
    const without = (absent) => ({
        absent, ...aligned(all.map((cells) => cells.filter((_, column) => !absent.includes(headings[column]))), { columns, least })
    })
    let best = without(optional.filter(isEmpty))
    if (best.cuts.some((count) => count > 0))
        best = without([ ...optional, ...dispensable ].filter(isEmpty))
    for (let count = 1; count <= dispensable.length && best.misfits > 0; count++) {
        const narrower = without([ ...best.absent, ...dispensable.slice(0, count) ])
        if (narrower.misfits < best.misfits)
            best = narrower
    }
    const bare = best.cuts[0] > 0 ? without([ ...best.absent, ...secondary ]) : best
    return (bare.cuts[0] < best.cuts[0] ? bare : best).lines
}

/**
 * @param {string[][]} all the headings and the rows
 * @param {Layout} layout
 * @returns {{ lines: Line[], misfits: number, cuts: number[] }} counts of the names that are too long, and of the cut cells in each column of `least`
 */
function aligned (all, { columns, least }) {
    const [ headings, ...rows ] = all, wanted = headings.map((_, column) => largest(all.map((cells) => widthOf(cells[column]))))
    const widths = wanted.map((width, column) => column === 0 ? 0 : Math.min(width, least[headings[column]] ?? width))
    const spare = () => Math.max(0, columns - widths.reduce((sum, width) => sum + GAP.length + width)), roomForNames = spare()
    widths[0] = largest(rows.map(([ name ]) => widthOf(name)).filter((width) => width <= roomForNames))
    widths[0] = Math.max(widths[0], headings[0].length)
    const shrinking = Object.keys(least).map((heading) => headings.indexOf(heading)).filter((index) => index > 0)
    for (const column of shrinking)
        widths[column] = Math.min(wanted[column], widths[column] + spare())
    /** @type {(cell: string, column: number) => string} */
    const padded = (cell, column) => {
        const text = headings[column] in least ? shortened(cell, widths[column]) : cell
        return text + " ".repeat(Math.max(0, widths[column] - widthOf(text)))
    }
    const lineOf = (/** @type {string[]} */ cells, isRow = true) => ({ text: cells.map(padded).join(GAP).trimEnd(), isRow })
    const linesOfRow = (/** @type {string[]} */ [ name, ...rest ]) =>
        widthOf(name) > widths[0] ? [ { text: name }, lineOf([ "", ...rest ]) ] : [ lineOf([ name, ...rest ]) ]
    const lines = [ lineOf(headings, false), ...rows.flatMap(linesOfRow) ]
    const cuts = shrinking.map((column) => rows.filter((cells) => widthOf(cells[column]) > widths[column]).length)
    return { lines, cuts, misfits: rows.filter(([ name ]) => widthOf(name) > roomForNames).length }
}

/**
 * Keeps the first lines that fit on the screen and leave a line for the cursor. A last line says how many rows were left out.
 * @param {Line[]} lines
 * @param {Size} size
 * @returns {Line[]}
 */
function fitted (lines, { columns, rows }) {
    let height = 0
    const bottoms = lines.slice(0, rows).map(({ text }) => height += Math.ceil(widthOf(text) / columns) || 1)
    if (height < rows)
        return lines
    const shown = lines.slice(0, bottoms.findIndex((bottom) => bottom > rows - 2))
    while (shown.length > 0 && !shown[shown.length - 1].isRow)
        shown.pop()
    const rest = lines.slice(shown.length).filter(({ isRow }) => isRow).length
    return rest === 0 ? shown : [ ...shown, { text: `and ${rest} more` } ]
}

/**
 * @param {string} text whole lines
 * @returns {Line[]}
 */
const linesOf = (text, isRow = true) => text.split("\n").slice(0, -1).map((line) => ({ text: line, isRow }))

/** @param {Line[]} lines */
const textOf = (lines) => lines.map(({ text }) => `${text}\n`).join("")

module.exports = { fitted, linesOf, screenSize, table, textOf }
