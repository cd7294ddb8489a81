import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { after } from "node:test"
import { guardPath } from "./reaper.mjs"

/** A new folder for `lpm:`, which is removed after the test, or after the file. */
export function lockFolder (t = { after }) {
    const folder = mkdtempSync(join(tmpdir(), "ipc-mutex-lpm-"))
    // On Windows, a table cannot be deleted until its last process has ended.
    if (process.platform === "win32")
        guardPath(folder)
    else
        t.after(() => rmSync(folder, { recursive: true, force: true }))
    return folder
}
