// @ts-check
"use strict"

// Commands that are batch files on Windows, such as npm.cmd. Node.js neither finds nor starts them: only cmd.exe can run them.

const { statSync } = require("node:fs")
const path = require("node:path")

/** The extensions of executable files, in the order in which cmd.exe tries them by default. */
const EXTENSIONS = [ ".com", ".exe", ".bat", ".cmd" ]

/**
 * The switches of cmd.exe: run no AutoRun commands, enable the command extensions that `PERCENT` needs, do not expand `!name!`,
 * and remove only the outer quotes of the command.
 */
const SWITCHES = [ "/d", "/e:on", "/v:off", "/s", "/c" ]

/**
 * The replacement for a percent sign. cmd.exe expands `%name%` even in quotes, and has no escape for it.
 * So each percent sign is followed by `%cd:~,%`, an empty substring of `%cd%`, which keeps cmd.exe from seeing a variable's name.
 */
const PERCENT = "%%cd:~,%"

/**
 * The absolute path of the batch file that a command's name stands for; `undefined` if it stands for a program or for nothing.
 * @param {string} name
 * @param {NodeJS.ProcessEnv} env
 */
function findBatchFile (name, env) {
    const names = EXTENSIONS.includes(path.extname(name).toLowerCase()) ? [ name ] : EXTENSIONS.map((extension) => name + extension)
    const folders = path.basename(name) === name ? searchPath(env) : [ "." ]
    const found = folders.flatMap((folder) => names.map((each) => path.resolve(folder, each))).find(isFile)
    return found !== undefined && /\.(bat|cmd)$/i.test(found) ? found : undefined
}

/** @param {NodeJS.ProcessEnv} env */
function searchPath ({ PATH = "", NoDefaultCurrentDirectoryInExePath }) {
    const folders = PATH.replaceAll("\"", "").split(";").filter((folder) => folder !== "")
    return NoDefaultCurrentDirectoryInExePath === undefined ? [ ".", ...folders ] : folders
}

/** @param {string} file */
function isFile (file) {
    try {
        return statSync(file).isFile()
    }
    catch {
        // PATH may name folders that are missing or unreadable.
        return false
    }
}

/**
 * The arguments, to be passed verbatim, with which cmd.exe runs a batch file and interprets nothing in `args`.
 * @param {string} file
 * @param {string[]} args
 * @throws {Error} for an argument with a line break, where cmd.exe would drop the rest of the command
 */
function cmdArguments (file, args) {
    const broken = args.findIndex((text) => /[\r\n]/.test(text))
    if (broken !== -1)
        throw new Error(`argument ${broken + 1} has a line break, which a batch file cannot receive`)
    // Simple arguments are not quoted, because a batch file would see the quotes as part of `%1`.
    const words = args.map((text) => /^[\w\-+.:/\\@]+$/.test(text) ? text : quote(text))
    return [ ...SWITCHES, `"${[ quote(file), ...words ].join(" ")}"` ]
}

/**
 * A quote is doubled, so that the text stays quoted each time cmd.exe parses it, also in `%*`. Backslashes before a quote are doubled for the
 * program that the batch file starts.
 * @param {string} text
 */
function quote (text) {
    return `"${text.replace(/\\+(?="|$)/g, "$&$&").replaceAll("\"", "\"\"").replaceAll("%", PERCENT)}"`
}

module.exports = { cmdArguments, findBatchFile }
