// Commands that are batch files. Lookup and quoting are tested on every system, cmd.exe itself on Windows.
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { spawnSync } from "node:child_process"
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import { fileURLToPath } from "node:url"
import { cmdArguments, findBatchFile } from "../../lib/cli/batch-file.js"

const program = fileURLToPath(new URL("../../bin/ipc-mutex.js", import.meta.url))
const onWindows = { skip: process.platform !== "win32" && "needs cmd.exe" }

const folder = realpathSync(mkdtempSync(join(tmpdir(), "ipc-mutex batch-")))
process.chdir(folder)
after(() => {
    process.chdir(tmpdir())
    rmSync(folder, { recursive: true, maxRetries: 5 })
})

function create (name, content = "") {
    const file = join(folder, name)
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, content)
    return file
}

test("the first folder of PATH that has the command decides, and a program there goes before a batch file", () => {
    const env = { PATH: `missing;;"${join(folder, "a")}";${join(folder, "b")}` }
    for (const name of [ "a/npm", "b/npm.exe", "a/both.exe", "a/early.exe", "b/early.cmd", "a/v1.2.cmd/file" ])
        create(name)
    const [ npm, both, dotted ] = [ "a/npm.cmd", "a/both.cmd", "b/v1.2.bat" ].map((name) => create(name))
    const expected = { npm, "both": undefined, "both.cmd": both, "early": undefined, "v1.2": dotted, "a/npm": npm, "./npm": undefined, "none": undefined }
    for (const [ name, file ] of Object.entries(expected))
        assert.equal(findBatchFile(name, env), file, name)
})

test("the working folder is searched unless the environment forbids it", () => {
    const file = create("here.cmd")
    assert.equal(findBatchFile("here", {}), file)
    assert.equal(findBatchFile("here", { NoDefaultCurrentDirectoryInExePath: "1" }), undefined)
})

test("all but plain words are quoted for cmd.exe", () => {
    const line = cmdArguments("C:\\a b\\x.cmd", [ "test", "C:\\", "", "a&b", "a\\\"b", "a b\\", "%OS%" ]).at(-1)
    assert.equal(line, String.raw`""C:\a b\x.cmd" test C:\ "" "a&b" "a\\""b" "a b\\" "%%cd:~,%OS%%cd:~,%""`)
})

test("an argument with a line break is refused by its position", () => {
    for (const text of [ "a\nb", "a\r" ])
        assert.throws(() => cmdArguments("x.cmd", [ "plain", text ]), { message: "argument 2 has a line break, which a batch file cannot receive" })
})

const ARGUMENTS = {
    "spaces and backslashes": [ "test", "", "a b", "C:\\a b\\", "C:\\", "--name=a,b;c" ],
    "operators": [ "a&b", "a|b", ">out", "<in", "(a)", "^1.2", "!OS!", "*" ],
    "quotes": [ "\"", "a\"&b", "{\"a\": \"b\\\"\"}" ],
    "percent signs": [ "100%", "%OS%", "%1", "a%20b%20c" ],
    "other scripts": [ "größe", "锁" ]
}

for (const [ kind, args ] of Object.entries(ARGUMENTS))
    test(`exec runs a batch file with its exit code, and arguments with ${kind} stay text`, onWindows, () => {
        create("show-arguments.cjs", "console.log(JSON.stringify(process.argv.slice(2))); process.exitCode = 7")
        create("show.cmd", `@"${process.execPath}" "%~dp0show-arguments.cjs" %*\r\n`)
        const url = `lpm:batch?dir=${encodeURIComponent(folder)}`
        const { status, stdout, stderr } = spawnSync(process.execPath, [ program, "exec", url, "--", ".\\show", ...args ], { encoding: "utf8" })
        assert.deepEqual({ status, stdout, stderr }, { status: 7, stdout: `${JSON.stringify(args)}\n`, stderr: "" })
    })
