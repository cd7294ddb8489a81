// The options of each method. TypeDoc does not look into types such as `Omit<PermitOptions, keyof AcquireOptions>`, so the compiler is asked.
import { TypeScript as ts } from "typedoc"

const bySignature = new WeakMap()
const propertiesOf = (type) => type.isUnion() ? type.types.flatMap(propertiesOf) : type.getProperties()
const isNamedType = (node) => ts.isInterfaceDeclaration(node) || ts.isTypeAliasDeclaration(node)

/** A listener for `Converter.EVENT_CREATE_SIGNATURE`. An option belongs to the type in which it has its comment. */
export function collectOptions ({ checker }, signature, node) {
    const parameter = node?.parameters?.find(({ name }) => name.text === "options")
    if (parameter === undefined)
        return
    const commented = propertiesOf(checker.getTypeAtLocation(parameter))
        .flatMap(({ declarations }) => declarations)
        .filter((declaration) => ts.getJSDocCommentsAndTags(declaration).length > 0)
    bySignature.set(signature, commented.map((declaration) => [ declaration.name.text, ts.findAncestor(declaration, isNamedType).name.text ]))
}

/** @returns {[ option: string, type: string ][]} the options of all these overloads, sorted by name */
export function optionsOf (overloads) {
    const options = new Map(overloads.flatMap((signature) => bySignature.get(signature) ?? []))
    return [ ...options.keys() ].sort().map((name) => [ name, options.get(name) ])
}
