// Writes docs/reference.md from the typings of the package in the working directory. An argument names another folder for the page.
// This folder has packages of its own, because TypeDoc needs TypeScript 6 under the name "typescript".
import { Application, Converter, ReferenceReflection, ReflectionKind, TSConfigReader } from "typedoc"
import { load as markdown } from "typedoc-plugin-markdown"
import { collectOptions } from "./options.mjs"
import { ENTRIES, OnePageRouter } from "./outline.mjs"
import { ReferenceTheme } from "./theme.mjs"

/**
 * TypeDoc has no name for the class and the namespace of `export = Mutex`. It also moves the namespace's interfaces to the entry but not its classes,
 * so their comments could not link to `LockManager`.
 */
function nameMainExports ({ project }) {
    const [ entry ] = project.children
    for (const reflection of entry.children.filter(({ name }) => name === "export=")) {
        reflection.name = "Mutex"
        for (const inner of reflection.getChildrenByKind(ReflectionKind.Class)) {
            const reference = new ReferenceReflection(inner.name, inner, entry)
            entry.addChild(reference)
            project.registerReflection(reference)
        }
    }
}

const app = await Application.bootstrapWithPlugins({
    plugin: [ markdown ],
    entryPoints: [ "index.d.ts", ...ENTRIES.map(({ typings }) => typings) ],
    tsconfig: "typedoc/tsconfig.json",
    out: process.argv[2] ?? "docs",
    // The folder has the other pages.
    cleanOutputDir: false,
    router: "one-page",
    theme: "reference",
    readme: "none",
    sort: [ "source-order" ],
    sortEntryPoints: false,
    disableSources: true,
    excludeExternals: true,
    // The compiler would resolve {@link LockManager.once} to the method of EventEmitter.
    useTsLinkResolution: false,
    expandObjects: true,
    // The tests compile the typings.
    skipErrorChecking: true,
    intentionallyNotExported: [ "TemporalInstant" ],
    logLevel: "Warn"
}, [ new TSConfigReader() ])
app.renderer.defineRouter("one-page", OnePageRouter)
app.renderer.defineTheme("reference", ReferenceTheme)
app.converter.on(Converter.EVENT_CREATE_SIGNATURE, collectOptions)
app.converter.on(Converter.EVENT_RESOLVE_BEGIN, nameMainExports)

const project = await app.convert()
if (project !== undefined) {
    app.validate(project)
    await app.generateOutputs(project)
}
// A {@link} that leads nowhere is a warning.
if (app.logger.hasErrors() || app.logger.hasWarnings())
    process.exitCode = 1
