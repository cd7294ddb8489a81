// Reads the tests of a module from its text, without running it.
import { createHash } from "node:crypto"
import { posix } from "node:path"
import { Linter } from "eslint"

/** The pattern of a title that is computed, or of such a part of one. */
export const ANY = "[^]*"

/**
 * A statement of a module that declares tests or prepares them.
 *
 * @typedef {object} Part
 * @property {"test" | "suite" | "setup"} kind a suite is a call of a function from another module, outside support/, that declares the tests
 * @property {string} path of the module, from the top folder
 * @property {string} digest of the part's code and the module's definitions that it uses. Comments, layout and the folders of paths do not count
 * @property {string} [title] of a test as it is written, or the name of a suite's function
 * @property {string} [pattern] a regular expression for the titles that a test has when it runs
 * @property {string} [module] the path of the module that declares a suite's tests
 */

/**
 * @param {string} path from the top folder
 * @param {string} text
 * @returns {Part[]}
 */
export function outline (path, text) {
    const source = parse(path, text), tests = [], statements = []
    const visit = (node, isInDefinition) => {
        if (declaresTest(node))
            return tests.push(node)
        const known = tests.length
        for (const child of source.visitorKeys[node.type].flatMap((key) => node[key] ?? []).filter(Boolean))
            visit(child, isInDefinition || /^(Function|Variable|Class)Declaration$/.test(node.type))
        if (node.type === "ExpressionStatement" && !isInDefinition && tests.length === known)
            statements.push(node)
    }
    visit(source.ast, false)

    const references = source.scopeManager.scopes.flatMap((scope) => scope.references)
    const part = (node, fields) => ({ path, digest: digestOf(source, withDefinitions(node, references, tests), tests), ...fields })
    return [
        ...tests.map((node) => part(node, { kind: "test", title: titleOf(source, node.arguments[0]), pattern: patternOf(node) })),
        ...statements.map((node) => part(node, suiteOf(path, node.expression, references) ?? { kind: "setup" }))
    ]
}

function parse (path, text) {
    const linter = new Linter()
    const error = linter.verify(text, {}, { allowInlineConfig: false }).find(({ fatal }) => fatal)
    if (error !== undefined)
        throw new Error(`${path}:${error.line}: ${error.message}`)
    return linter.getSourceCode()
}

const isText = (node) => node?.type === "TemplateLiteral" || typeof node?.value === "string"
const isOfNodeTest = ({ callee }) => /^(test|it)$/.test((callee.object ?? callee).name)
const contains = (outer, inner) => outer.range[0] <= inner.range[0] && inner.range[1] <= outer.range[1]

/** A wrapper of `test()` is known by its form: the statement `wrapper("title", ..., function)`, whose result nobody awaits. */
function declaresTest (node) {
    if (node.type !== "CallExpression" || node.arguments.length < 2)
        return false
    const { callee, parent, arguments: args } = node
    const isWrapper = parent.type === "ExpressionStatement" && callee.type !== "MemberExpression" && callee.name !== "describe"
    return isOfNodeTest(node) || isWrapper && isText(args[0]) && args.at(-1).type.endsWith("FunctionExpression")
}

const titleOf = (source, node) => typeof node.value === "string" ? node.value : source.getText(node).replace(/^`(.*)`$/s, "$1")

/** A wrapper may add words to the title. */
function patternOf (call) {
    const [ title ] = call.arguments
    if (!isText(title))
        return ANY
    const texts = title.quasis?.map(({ value }) => value.cooked) ?? [ title.value ]
    const pattern = texts.map((text) => text.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&")).join(ANY)
    return isOfNodeTest(call) ? `^${pattern}$` : pattern
}

function suiteOf (path, { callee }, references) {
    const definition = references.find(({ identifier }) => identifier === callee)?.resolved?.defs[0]
    if (definition?.type !== "ImportBinding" || !definition.parent.source.value.startsWith("."))
        return undefined
    const module = posix.join(posix.dirname(path), definition.parent.source.value)
    return /^__test__\/(?!support\/)/.test(module) ? { kind: "suite", title: `${callee.name}()`, module } : undefined
}

/** `node`, and the definitions that it uses directly or through others. The variable of a loop stands for the loop's table. */
function withDefinitions (node, references, tests) {
    const nodes = new Set([ node ])
    for (const user of nodes) {
        const isOwn = ownedBy(user, tests)
        for (const { resolved } of references.filter(({ identifier }) => isOwn(identifier)))
            for (const { type, node: definition, parent } of resolved?.defs ?? [])
                if (type !== "ImportBinding" && type !== "Parameter" && !contains(user, definition))
                    nodes.add(parent?.parent.right ?? definition)
    }
    return [ ...nodes ]
}

/** Returns whether something is inside `node` and outside the other tests there, which are parts of their own. */
function ownedBy (node, tests) {
    const others = tests.filter((test) => test !== node && contains(node, test))
    return (inner) => contains(node, inner) && !others.some((test) => contains(test, inner))
}

function digestOf (source, nodes, tests) {
    const tokens = nodes.flatMap((node) => source.getTokens(node).filter(ownedBy(node, tests)))
    return createHash("sha256").update(tokens.map(({ value }) => value.replace(/^"\.\.?\/(.*\/)?/, "\"")).join(" ")).digest("hex")
}
