import { defineConfig } from "vitepress"
import { checkFragments, slugify } from "../links.mjs"

const page = (text, link) => ({ text, link })
const PADLOCK = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16" fill="#5672cd">
    <path d="M2 7h2V5a4 4 0 0 1 8 0v2h2v8H2zm4 0h4V5a2 2 0 0 0-4 0z"/></svg>`

export default defineConfig({
    title: "ipc-mutex",
    description: "Locks for Node.js: one process, a cluster, one machine, or a fleet",
    head: [ [ "link", { rel: "icon", href: `data:image/svg+xml,${encodeURIComponent(PADLOCK)}` } ] ],
    srcDir: "pages",
    outDir: "dist",
    cleanUrls: true,
    lastUpdated: false,
    // A link that leads nowhere ends the build.
    ignoreDeadLinks: false,
    markdown: {
        // Text such as <id> is text, not a component.
        html: false,
        anchor: { slugify }
    },
    buildEnd: ({ outDir }) => checkFragments(outDir),
    themeConfig: {
        search: { provider: "local" },
        outline: [ 2, 3 ],
        nav: [
            page("Guide", "/docs/guide"),
            page("Recipes", "/docs/recipes"),
            page("Questions", "/docs/"),
            page("API", "/api/"),
            page("Changes", "/CHANGELOG")
        ],
        sidebar: [
            { text: "Learn", items: [
                page("Start", "/"),
                page("Common questions", "/docs/"),
                page("Guide", "/docs/guide"),
                page("LockManager", "/docs/lock-manager"),
                page("Semaphores", "/docs/semaphores"),
                page("Leaders and jobs", "/docs/leaders"),
                page("Testing your code", "/docs/testing"),
                page("Recipes", "/docs/recipes"),
                page("Examples", "/examples/"),
                page("Servers compared", "/docs/servers")
            ] },
            { text: "Look up", items: [
                page("API: Mutex", "/api/"),
                page("API: LockManager and types", "/api/types"),
                page("URLs and TLS", "/docs/url"),
                page("Errors", "/docs/errors"),
                page("Guarantees", "/docs/guarantees"),
                page("Rare limits", "/docs/limits"),
                page("How the locks work", "/docs/protocols"),
                page("Stored formats", "/docs/formats"),
                page("Reliability", "/docs/reliability"),
                page("Performance", "/docs/performance")
            ] },
            { text: "Where locks are kept", items: [
                page("Cluster", "/docs/cluster"),
                page("One machine", "/docs/local"),
                page("Redis and Valkey", "/docs/redis"),
                page("PostgreSQL", "/docs/postgresql"),
                page("Consul", "/docs/consul"),
                page("etcd", "/docs/etcd")
            ] },
            { text: "Operate", items: [
                page("Production checklist", "/docs/production"),
                page("Command line", "/docs/command-line"),
                page("Observability", "/docs/observability"),
                page("Runtimes", "/docs/runtimes"),
                page("Bundlers", "/docs/bundlers")
            ] },
            { text: "Migrate", items: [
                page("From version 1 and others", "/docs/migration"),
                page("advisory-lock", "/docs/advisory-lock"),
                page("proper-lockfile", "/docs/proper-lockfile")
            ] }
        ]
    }
})
