// docs/reference.md is what typedoc/ makes of the typings. The tool is installed outside the repository.
import assert from "node:assert/strict"
import { cpSync, readFileSync } from "node:fs"
import { basename, join } from "node:path"
import { test } from "node:test"
import { npm } from "../../scripts/pack.mjs"
import { startChild } from "../support/children.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { page, root } from "./blocks.mjs"

test("the reference is up to date", async (t) => {
    const tool = lockFolder(t)
    cpSync(join(root, "typedoc"), tool, { recursive: true, filter: (path) => basename(path) !== "node_modules" })
    npm([ "ci", "--no-audit", "--no-fund", "--ignore-scripts", "--prefer-offline" ], tool)

    const generator = await startChild(t, join(tool, "generate.mjs"), [ tool ], { cwd: root })
    await generator.success({ timeout: 240_000 })
    const fresh = readFileSync(join(tool, "reference.md"), "utf8")
    assert.ok(page("docs/reference.md") === fresh, "docs/reference.md differs from the typings: run `npm run docs:reference`, and commit the page")
})
