// The layout of the page. The plugin's own has a heading for each overload, parameter and result, and `withLock()` alone has more than a dozen overloads.
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { ReflectionKind } from "typedoc"
import { MarkdownTheme, MarkdownThemeContext } from "typedoc-plugin-markdown"
import { optionsOf } from "./options.mjs"
import { ENTRIES, MAIN_TYPES, exportsOf, hasHeading, membersOf, nameOf, overloadsOf, titleOf } from "./outline.mjs"

const paragraphs = (...parts) => parts.flat(Infinity).filter(Boolean).join("\n\n")
const heading = (level, text) => `${"#".repeat(level)} ${text}`
const groups = (items, key) => [ ...Map.groupBy(items, key).values() ]
const tagsOf = (comment, tag) => comment?.getTags(tag) ?? []

/** The members of the object literals in a type, such as those of each branch of a union. */
const literalMembers = (type) => type?.types?.flatMap(literalMembers) ?? type?.declaration?.children ?? []

function signatureLine (method, { typeParameters, parameters = [], type }) {
    const generics = typeParameters === undefined ? "" : `<${typeParameters.map(({ name }) => name).join(", ")}>`
    const list = parameters.map(({ name, flags, type }) => `${name}${flags.isOptional ? "?" : ""}: ${type}`).join(", ")
    return `${nameOf(method)}${generics}(${list})${method.kindOf(ReflectionKind.Constructor) ? "" : `: ${type}`}`
}

/** One line for each list of parameter names. An overload with an intersection only refines the result for some option. */
function signatures (method) {
    const lines = groups(overloadsOf(method), ({ parameters = [] }) => parameters.map(({ name }) => name).join())
        .map((overloads) => overloads.map((overload) => signatureLine(method, overload)))
        .map((alike) => alike.find((line) => !line.includes("&")) ?? alike.at(-1))
    return [ "```typescript", ...lines.toSorted((a, b) => a.includes("(names:") - b.includes("(names:")), "```" ].join("\n")
}

/** The longest comment for one name, and that for several. The other overloads have summaries for an editor's tooltip. */
function mainOverloads (method) {
    const length = ({ comment }) => comment?.summary.reduce((sum, { text }) => sum + text.length, 0) ?? 0
    return groups(overloadsOf(method), ({ parameters }) => parameters?.[0]?.name === "names")
        .map((overloads) => overloads.toSorted((a, b) => length(b) - length(a))[0])
}

class Page extends MarkdownThemeContext {
    /** The exports of the main entry, and then those of each of `ENTRIES`. */
    #exports = this.page.project.children.map(exportsOf)

    #named (name) {
        return this.#exports.flat().find((reflection) => reflection.name === name)
    }

    /** A comment names a page as `docs/guide.md#loss`, which a reader of the typings can find too. */
    #text (parts = []) {
        return this.helpers.getCommentParts(parts.map((part) => {
            if (part.kind === "text")
                return { ...part, text: part.text.replace(/\bdocs\/([\w/-]+\.md)(#[\w-]+)?/g, "[$1]($1$2)") }
            if (part.tag !== "@link" || part.target?.kindOf === undefined)
                return part
            return { ...part, tag: "@linkcode", text: titleOf(part.target.kindOf(ReflectionKind.SomeSignature) ? part.target.parent : part.target) }
        }))
    }

    #examples (comment) {
        return tagsOf(comment, "@example").map(({ content }) => this.#text(content))
    }

    #property ({ name, flags, type, comment }) {
        const text = paragraphs(this.#text(comment?.summary), this.#examples(comment)).replace(/\n(?=.)/g, "\n  ")
        // A comment that begins with a list needs a line of its own.
        const gap = text.startsWith("- ") ? ":\n  " : text && ": "
        return `- **\`${name}${flags.isOptional ? "?" : ""}\`** (${this.partials.someType(type)})${gap}${text}`
    }

    /** The parameters, errors and result that an overload has tags for. */
    #tags ({ parameters = [], comment }) {
        return [
            ...parameters.filter((parameter) => parameter.comment).map(({ name, comment }) => `- \`${name}\`: ${this.#text(comment.summary)}`),
            ...tagsOf(comment, "@returns").map(({ content }) => `- Returns ${this.#text(content)}`),
            ...tagsOf(comment, "@throws").map(({ content }) => `- Throws ${this.#text(content)}`)
        ].join("\n")
    }

    #method (method) {
        const overloads = mainOverloads(method)
        const options = optionsOf(overloadsOf(method)).map(([ name, type ]) => `[\`${name}\`](${this.urlTo(this.#named(type))})`)
        return [
            heading(3, titleOf(method)),
            signatures(method),
            overloads.map((overload) => [ this.#text(overload.comment?.summary), this.#tags(overload) ]),
            options.length > 0 && `Options: ${options.join(", ")}.`,
            overloads.map(({ comment }) => this.#examples(comment))
        ]
    }

    #type (level, reflection) {
        const { comment, type, extendedTypes = [] } = reflection
        const members = [ ...membersOf(reflection), ...literalMembers(type).filter((member) => member.comment) ]
        const { properties = [], methods = [] } = Object.groupBy(members, (member) => member.signatures === undefined ? "properties" : "methods")
        const bases = extendedTypes.filter(({ name }) => name !== "AsyncDisposable").map((base) => this.partials.someType(base))
        return [
            heading(level, titleOf(reflection)),
            this.#text(comment?.summary),
            bases.length > 0 && `Extends ${bases.join(" and ")}.`,
            type !== undefined && members.length === 0 && `\`\`\`typescript\n${type}\n\`\`\``,
            properties.map((member) => this.#property(member)).join("\n"),
            this.#examples(comment),
            methods.map((method) => hasHeading(method) ? this.#method(method) : signatures(method))
        ]
    }

    render () {
        const [ main, ...others ] = this.#exports
        const rest = main.filter(({ name }) => !MAIN_TYPES.includes(name))
        const { options, types } = Object.groupBy(rest, ({ name }) => /Options?$/.test(name) ? "options" : "types")
        const subsection = (reflection) => reflection.signatures === undefined ? this.#type(3, reflection) : this.#method(reflection)
        return paragraphs(
            readFileSync(join(import.meta.dirname, "head.md"), "utf8").trim(),
            MAIN_TYPES.map((name) => this.#type(2, this.#named(name))),
            heading(2, "Options"),
            "Each method lists all its options, and links each to the type that explains it. A type also has the options of those that it extends.",
            options.map(subsection),
            heading(2, "Other types"), types.map(subsection),
            ENTRIES.map((entry, index) => [ heading(2, entry.heading), `These are the exports of \`${entry.specifier}\`.`, others[index].map(subsection) ])
        )
    }
}

export class ReferenceTheme extends MarkdownTheme {
    indexTemplate = (page) => new Page(this, page, this.application.options).render()

    getNavigation () {
        return []
    }
}
