import { join } from "node:path"
import { fileURLToPath, pathToFileURL } from "node:url"

const root = fileURLToPath(new URL("../..", import.meta.url))

/**
 * The function that connects a contender: `(target) => client`, where a client has
 * `lock(id)`, which gives (a promise of) `{ acquire (), release () }`, and maybe `close()`.
 * @param {{ file: string, name: string, clone?: string, takesBuild?: boolean }} contender a file of benches/contenders/ and what it exports;
 *     `clone`: of another clone of this repository. With `takesBuild`, the file is this clone's, and its target has `clone` as `build`
 */
export async function connector ({ file, name, clone = root, takesBuild }) {
    const module = await import(pathToFileURL(join(takesBuild ? root : clone, "benches/contenders", `${file}.mjs`)))
    if (typeof module[name] !== "function")
        throw new Error(`benches/contenders/${file}.mjs has no ${name}`)
    return takesBuild ? (target) => module[name]({ ...target, build: clone }) : module[name]
}
