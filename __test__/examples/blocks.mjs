// The pages of the documentation, and their blocks of code.
import { readFileSync, readdirSync } from "node:fs"
import { join } from "node:path"
import { fileURLToPath } from "node:url"

export const root = fileURLToPath(new URL("../../", import.meta.url))
export const page = (path) => readFileSync(join(root, path), "utf8")
export const pagesIn = (folder) => readdirSync(join(root, folder)).filter((file) => file.endsWith(".md")).map((file) => `${folder}/${file}`)

export const filesIn = (folder) => readdirSync(join(root, folder), { withFileTypes: true })
    .filter(({ name }) => name !== "node_modules")
    .flatMap((entry) => entry.isDirectory() ? filesIn(`${folder}/${entry.name}`) : `${folder}/${entry.name}`)

/**
 * The blocks of a page in one of `languages`, each with the line it begins in, and with a `file` where other blocks load it by that name:
 * "```js file=name".
 */
export function blocks (path, languages) {
    const text = page(path)
    return [ ...text.matchAll(/^```(\w+)(?: file=(\S+))?\n([^]*?)^```$/gm) ]
        .filter(([ , language ]) => languages.includes(language))
        .map(({ 1: language, 2: file, 3: code, index }) => ({ language, file, code, line: text.slice(0, index).split("\n").length }))
}

/** An example of the reference that imports nothing continues the page's first block, and may declare its names again. */
export function whole (path, code) {
    return path === "docs/reference.md" && !/^import /m.test(code) ? `${blocks(path, [ "js" ])[0].code}{\n${code}}` : code
}

/** The two statements that end a hold of an advisory lock. `end()` takes rows of `list`. */
export function sessionStatements () {
    const [ list, end ] = page("docs/troubleshooting.md").split("## End a hold on the server")[1].match(/(?<=```sql\n)[^`]+/g)
    return { list, end: (rows) => end.replace("<sessions>", rows.map(([ session ]) => session).join(", ")) }
}
