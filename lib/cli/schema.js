// @ts-check
"use strict"

const args = require("./arguments.js")
const { EXIT, Exit, usage } = require("./exit.js")
const help = require("./help.js")
const { write } = require("./operator.js")

/** The command `ipc-mutex schema <url>`, which prints the SQL that creates the tables for a URL. */
const schema = {
    name: "ipc-mutex",
    help: help.SCHEMA,
    /** @param {string[]} given */
    read (given) {
        const { values, positionals } = args.parse(given, {})
        const run = async () => {
            const url = positionals[0] ?? process.env.IPC_MUTEX_URL
            if (!url || positionals.length > 1)
                throw usage("schema needs one URL: give it, or set IPC_MUTEX_URL (see --help)")
            const sql = require("../inspector.js").schemaOf(url)
            if (sql === undefined)
                throw usage("this URL needs no table: only PostgreSQL, MySQL and MariaDB do (see --help)")
            process.stdout.on("error", () => {})
            await write(sql)
            return new Exit(EXIT.OK)
        }
        return { values, run }
    }
}

module.exports = { schema }
