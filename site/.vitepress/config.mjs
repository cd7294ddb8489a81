import { readFileSync } from "node:fs"
import { defineConfig } from "vitepress"
import { repositoryUrl } from "../../scripts/manifest.mjs"
import { checkFragments, slugify } from "../links.mjs"
import { sidebar } from "../sidebar.mjs"

const { version } = JSON.parse(readFileSync(new URL("../../package.json", import.meta.url), "utf8"))
const repository = repositoryUrl()
const base = process.env.SITE_BASE || "/"

const page = (text, link) => ({ text, link })
const PADLOCK = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16" fill="#5672cd">
    <path d="M2 7h2V5a4 4 0 0 1 8 0v2h2v8H2zm4 0h4V5a2 2 0 0 0-4 0z"/></svg>`

/** Ranks the manual above the internals and the source files. VitePress sends this function to the browser as text, so it can use nothing around it. */
const boostDocument = (id) => /\/docs\/(?!internals\/)/.test(id) ? 1 : 0.3

export default defineConfig({
    title: "ipc-mutex",
    description: "Distributed locks, semaphores, cron jobs and leader election for Node.js",
    head: [ [ "link", { rel: "icon", href: `data:image/svg+xml,${encodeURIComponent(PADLOCK)}` } ] ],
    base,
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
    buildEnd: ({ outDir }) => checkFragments(outDir, base),
    themeConfig: {
        search: { provider: "local", options: { miniSearch: { searchOptions: { boostDocument } } } },
        outline: [ 2, 3 ],
        nav: [
            page("Guide", "/docs/guide"),
            page("API", "/docs/reference"),
            page("Going to production", "/docs/operations"),
            page(version, "/CHANGELOG")
        ],
        socialLinks: repository && [ { icon: "github", link: repository } ],
        sidebar
    }
})
