import { execFileSync } from "node:child_process"
import { join } from "node:path"

/** Compiles the C text `source` to the shared library `name` in `folder`, and returns its path. */
export function sharedLibrary (folder, name, source) {
    const path = join(folder, name)
    execFileSync("cc", [ "-shared", "-fPIC", "-x", "c", "-o", path, "-" ], { input: source })
    return path
}
