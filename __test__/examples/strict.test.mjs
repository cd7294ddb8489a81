// A reader can paste each recipe of the README and the manual into a strict TypeScript project.
import assert from "node:assert/strict"
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs"
import { basename, dirname, join } from "node:path"
import { test } from "node:test"
import { startChild } from "../support/children.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { blocks, page, pagesIn, root, whole } from "./blocks.mjs"

const TYPED_PACKAGES = [ "@nestjs", "@opentelemetry", "@types", "croner", "fastify", "ioredis", "node-cron", "prom-client" ]

/** The manual tells its reader to copy these files. */
const LINKED_EXAMPLES = [
    "opentelemetry/main.mjs", "node-cron/coordinator.mjs", "node-cron/main.mjs", "recipes/stream.mjs",
    "recipes/accounts.mjs", "recipes/fenced.mjs", "shards/shards.mjs", "sync/syncs.mjs", "tenants/schedules.mjs"
]

/** These two packages bring no typings. */
const DECLARATIONS = `
    declare module "pg"
    declare module "express" {
        export default function express (): Express
        export interface Express {
            get (path: string, route: (request: any, response: any) => unknown): void
            post (path: string, route: (request: any, response: any) => unknown): void
            use (handler: (error: any, request: any, response: any, next: any) => unknown): void
            listen (port: number, host: string): import("node:http").Server
        }
    }`

const compilerOptions = {
    strict: true, checkJs: true, noEmit: true, skipLibCheck: true, experimentalDecorators: true,
    target: "es2022", lib: [ "es2022" ], module: "nodenext", types: [ "node" ]
}

/** A block is compiled as TypeScript, unless it has its types in JSDoc, which counts only in JavaScript. */
function fileName ({ file, code, line }) {
    const stem = file?.replace(/\.\w+$/, "") ?? `line-${line}`
    return `${stem}.${/\brequire\(/.test(code) ? "c" : "m"}${/@(param|type) /.test(code) ? "js" : "ts"}`
}

function write (path, text) {
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
}

test("the recipes compile under strict", async (t) => {
    const cwd = lockFolder(t)
    mkdirSync(join(cwd, "node_modules"))
    symlinkSync(root, join(cwd, "node_modules/ipc-mutex"), "junction")
    for (const name of TYPED_PACKAGES)
        symlinkSync(join(root, "node_modules", name), join(cwd, "node_modules", name), "junction")
    write(join(cwd, "tsconfig.json"), JSON.stringify({ compilerOptions }))
    write(join(cwd, "declarations.d.ts"), DECLARATIONS)

    const recipes = [ "README.md", ...pagesIn("docs") ].flatMap((path) => blocks(path, [ "js", "ts" ]).map((block) => ({ ...block, path })))
    assert.ok(recipes.length >= 50)
    for (const recipe of recipes)
        write(join(cwd, basename(recipe.path, ".md"), fileName(recipe)), whole(recipe.path, recipe.code))
    for (const path of LINKED_EXAMPLES)
        write(join(cwd, path), page(`examples/${path}`))
    for (const name of [ "stream", "token", "webhook" ])
        for (const extension of [ "mts", "cts" ])
            write(join(cwd, `typed/${name}.${extension}`), page(`examples/recipes/${name}.ts`))

    const compiler = await startChild(t, join(root, "node_modules/typescript/bin/tsc"), [], { cwd })
    await compiler.success({ timeout: 240_000 }).catch((error) => assert.fail(compiler.stdout || error))
})
