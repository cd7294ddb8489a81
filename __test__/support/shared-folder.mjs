// Folders that are slow to fill, and that several test files of one run need.
import { existsSync, linkSync, mkdtempSync, readFileSync, renameSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { alive } from "./processes.mjs"

const POLL_INTERVAL = 50

/**
 * Returns the folder `name` in `parent`. The first process that asks fills it, and the others block until it is complete. Nobody may change it afterwards.
 * If the first process fails or dies, each of the others fills a folder of its own, and so reports its own error.
 *
 * @param {string} parent its owner removes it, with all that this function has put there
 * @param {string} name
 * @param {(folder: string) => void} fill gets an empty folder, which may be renamed afterwards
 */
export function sharedFolder (parent, name, fill) {
    const path = join(parent, name), claim = `${path}.claim`, failure = `${path}.failed`
    if (existsSync(path))
        return path
    const draft = mkdtempSync(`${path}.draft-`)
    if (!tryClaim(claim, `${draft}.pid`)) {
        const filler = Number(readFileSync(claim, "utf8"))
        while (!existsSync(path) && !existsSync(failure) && alive(filler))
            Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, POLL_INTERVAL)
        if (existsSync(path))
            return path
        fill(draft)
        return draft
    }
    try {
        fill(draft)
        renameSync(draft, path)
        return path
    }
    catch (error) {
        writeFileSync(failure, "")
        throw error
    }
}

/** Creates `claim` with this process's id, unless it exists. As a link to `source`, it is never empty. */
function tryClaim (claim, source) {
    writeFileSync(source, String(process.pid))
    try {
        linkSync(source, claim)
        return true
    }
    catch (error) {
        if (error.code !== "EEXIST")
            throw error
        return false
    }
}
