// The headings of the page, and the anchors that follow from them. Other pages link to these anchors.
import { BaseRouter, PageKind, ReflectionKind } from "typedoc"

/** The types of the main entry that have a section of their own, in the page's order. */
export const MAIN_TYPES = [ "LockManager", "Lock", "LockSet", "Term", "Reservation", "ReservationSet", "Semaphore", "Mutex" ]

/** The other entries, each of which has a section. */
export const ENTRIES = [
    { heading: "Testing", specifier: "ipc-mutex/testing", typings: "lib/testing/index.d.ts" },
    { heading: "Shutdown", specifier: "ipc-mutex/shutdown", typings: "lib/adapters/shutdown/index.d.ts" },
    { heading: "Prometheus", specifier: "ipc-mutex/prometheus", typings: "lib/adapters/prometheus/index.d.ts" }
]

/** The types whose methods have headings, each with the variable that stands for an instance. */
const RECEIVERS = new Map(Object.entries({
    LockManager: "locks", Lock: "lock", LockSet: "set", Term: "term", Reservation: "reservation", ReservationSet: "reservations",
    Semaphore: "semaphore", Mutex: "mutex", TestServer: "server"
}))

const isTopLevel = (reflection) => reflection.parent?.kindOf(ReflectionKind.SomeModule) ?? false

/** The declarations of an entry and of its namespace, each once. */
export const exportsOf = (entry) =>
    entry.children.flatMap((child) => child.kindOf(ReflectionKind.Namespace) ? exportsOf(child) : child.isReference() ? [] : [ child ])

/** Leaves out what a type inherits, its symbols, and the methods of `EventEmitter`. */
export const membersOf = (type) => (type.children ?? []).filter((member) =>
    !member.inheritedFrom && !member.name.startsWith("[") && (member.signatures === undefined || overloadsOf(member).length > 0))

/** Leaves out the overloads for events, and those that cannot be called. */
export const overloadsOf = (method) => method.signatures.filter(({ parameters }) => ![ "event", "this" ].includes(parameters?.[0]?.name))

export const hasHeading = (reflection) =>
    isTopLevel(reflection) || reflection.kindOf([ ReflectionKind.Method, ReflectionKind.Constructor ]) && RECEIVERS.has(reflection.parent.name)

/** The name as a program has it, such as `locks.withLock`, `new Mutex` or `lock.token`. An option has the name of its type before it. */
export function nameOf (reflection) {
    const { name, parent, flags } = reflection
    if (reflection.kindOf(ReflectionKind.Constructor))
        return `new ${parent.name}`
    if (isTopLevel(reflection))
        return name
    return `${flags.isStatic ? parent.name : RECEIVERS.get(parent.name) ?? parent.name}.${name}`
}

export const titleOf = (reflection) => `${nameOf(reflection)}${reflection.signatures === undefined ? "" : "()"}`

/** What GitHub and the site make of a heading. The site allows no HTML, so a page cannot choose its anchors. */
const slug = (heading) => heading.toLowerCase().replace(/[^\w ]/g, "").replaceAll(" ", "-")

/** Puts everything on one page. A link to something without a heading, such as an option, leads to the heading above it. */
export class OnePageRouter extends BaseRouter {
    buildPages (project) {
        const url = "reference.md"
        this.fullUrls.set(project, url)
        for (const reflection of project.getReflectionsByKind(ReflectionKind.All)) {
            let headed = reflection
            while (headed !== undefined && !hasHeading(headed))
                headed = headed.parent
            if (headed === undefined)
                continue
            this.anchors.set(reflection, slug(titleOf(headed)))
            this.fullUrls.set(reflection, `${url}#${this.anchors.get(reflection)}`)
        }
        return [ { url, kind: PageKind.Index, model: project } ]
    }

    relativeUrl (_from, to) {
        return `#${this.anchors.get(to)}`
    }
}
