// Makes the site's pages from the repository's Markdown. A linked source file becomes a page too, so the site needs no link to a repository.
import { readFileSync, readdirSync } from "node:fs"
import { join, posix } from "node:path"
import { root } from "../scripts/cargo.mjs"

const LINK = /\]\((?!https?:|#)([^)\s]+)\)/g
const FENCED = /(^ *```[^]*?^ *```$)/gm
/** The language of a source file, where that is not its extension. */
const LANGUAGES = { "": "text", cjs: "js", mjs: "js", mts: "ts", rs: "rust" }

const read = (path) => readFileSync(join(root, path), "utf8")
const isPage = (path) => path.endsWith(".md")
const isImage = (path) => path.endsWith(".svg")
const isExample = (path) => path.startsWith("examples/") && !isPage(path)
const resolve = (from, link) => posix.join(posix.dirname(from), link.split("#")[0])
const linkedFrom = (path, text) => Array.from(text.matchAll(LINK), ([ , link ]) => resolve(path, link))

/** The files below `folder`, as paths from the top folder. */
function filesIn (folder) {
    return readdirSync(join(root, folder), { withFileTypes: true })
        .flatMap((entry) => entry.isDirectory() ? filesIn(`${folder}/${entry.name}`) : [ `${folder}/${entry.name}` ])
}

/** The repository's own pages. */
export const sources = [
    "README.md", ...filesIn("docs").filter(isPage), "examples/README.md", "examples/recipes/README.md", "examples/switch/README.md",
    "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"
]

/** The path of a file's page on the site. A source file's path has no dot, because a host would serve it as that kind of file. */
export const route = (path) => isPage(path) ? `/${path.replace(/(^|\/)README\.md$/, "$1").replace(/\.md$/, "")}` : `/${path.replaceAll(".", "-")}`

/** A source file as a block of code. The fence is longer than those in the comments of the typings. */
function listing (path) {
    const extension = posix.extname(path).slice(1)
    return `\`\`\`\`${LANGUAGES[extension] ?? extension}\n${read(path).trimEnd()}\n\`\`\`\``
}

/** The page of a source file. An example with a folder of its own also shows the other files of that folder. */
function sourcePage (path) {
    const folder = posix.dirname(path)
    const others = isExample(path) && folder !== "examples" ? filesIn(folder).filter((file) => file !== path && !isPage(file)) : []
    const sections = others.flatMap((file) => [ `## ${posix.relative(folder, file)}`, listing(file) ])
    return `${[ `# ${path}`, listing(path), ...sections ].join("\n\n")}\n`
}

function withRoutes (path, text) {
    return text.replace(LINK, (_, link) => {
        const file = resolve(path, link), [ , fragment ] = link.split("#")
        return `](${isImage(file) ? `./${link}` : route(file)}${isPage(file) && fragment ? `#${fragment}` : ""})`
    })
}

/** Keeps a figure in a table on one line with its unit. */
const withWholeFigures = (text) => text.replace(/^\|.*/gm, (row) => row.replace(/(?<=\d) (?=([kM]?\/s|[nµm]?s|[kM]B|%)(?!\w))/g, "\u00a0"))

/** Puts the name of a block's file above the block, because VitePress ignores `file=`. */
const withFileName = (block) => block.replace(/^(```\w+) file=(\S+)/, "**`$2`**\n\n$1")

/** Converts the text outside the blocks of code. Each example follows the first paragraph, list or table that links to it, folded. */
function converted (path, linked) {
    const included = new Set()
    const paragraph = (text) => {
        const files = linkedFrom(path, text)
        files.forEach((file) => linked.add(file))
        const examples = files.filter((file) => isExample(file) && !included.has(file) && included.add(file))
        const folded = examples.map((file) => `\n\n::: details ${file}\n${listing(file)}\n:::\n`)
        return withWholeFigures(withRoutes(path, text)) + folded.join("")
    }
    // The site has HTML turned off, so it would print comments.
    const parts = read(path).replace(/^<!--.*-->$/gm, "").split(FENCED)
    return parts.map((part, index) => index % 2 === 1 ? withFileName(part) : part.split("\n\n").map(paragraph).join("\n\n")).join("")
}

/** The text of each page and image, by its path in the folder that VitePress reads. Throws if a link leads to a source file that is missing. */
export function content () {
    const linked = new Set()
    const files = new Map(sources.map((path) => [ path.replace(/README\.md$/, "index.md"), converted(path, linked) ]))
    for (const path of linked)
        if (isImage(path))
            files.set(path, read(path))
        else if (!isPage(path))
            files.set(`${route(path).slice(1)}.md`, sourcePage(path))
    return files
}
