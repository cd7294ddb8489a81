// macOS 27 refuses a library whose string table is not aligned, and stripping can cause that.
import assert from "node:assert/strict"
import { execFileSync, spawnSync } from "node:child_process"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { test } from "node:test"
import { root } from "../../scripts/cargo.mjs"

test("cargo is told not to strip for macOS, and only there", () => {
    const code = `import { cargoEnvironment } from "./scripts/cargo.mjs"
        for (const env of [ "darwin-x64", "darwin-arm64", "linux-x64-gnu" ].map((id) => cargoEnvironment(id)))
            console.log(env.RUSTFLAGS, env.CARGO_PROFILE_RELEASE_STRIP)`
    const env = { ...process.env, PROTOC: "protoc", RUSTFLAGS: "-g", CARGO_PROFILE_RELEASE_STRIP: "symbols" }
    const printed = execFileSync(process.execPath, [ "--input-type=module", "--eval", code ], { cwd: root, env, encoding: "utf8" })
    assert.equal(printed, "-g -C strip=none none\n-g -C strip=none none\n-g symbols\n")
})

test("the workflow's check passes only a Mach-O file whose string table is aligned to 8 bytes", (t) => {
    const folder = mkdtempSync(join(tmpdir(), "ipc-mutex-macos-")), file = join(folder, "library")
    t.after(() => rmSync(folder, { recursive: true }))
    const check = (words) => {
        writeFileSync(file, Uint32Array.from(words))
        return spawnSync(process.execPath, [ "scripts/mach-o.mjs", file ], { cwd: root, encoding: "utf8" })
    }
    const header = [ 0xfeedfacf, 0x0100000c, 0, 6, 2, 48, 0, 0 ], uuid = [ 0x1b, 24, 1, 2, 3, 4 ], symbols = (strings) => [ 2, 24, 4000, 6, strings, 64 ]
    assert.equal(check([ ...header, ...uuid, ...symbols(4096) ]).status, 0)
    const misaligned = check([ ...header, ...uuid, ...symbols(4100) ])
    assert.equal(misaligned.status, 1)
    assert.match(misaligned.stderr, /at 4100 is not aligned/)
    assert.equal(check([ 0x464c457f, ...header ]).status, 1)
})
