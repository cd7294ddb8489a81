// Runs a step of test.mjs that is one command, and counts its tests.
import { spawn } from "node:child_process"
import { root } from "./cargo.mjs"
import { endOnSignal } from "./run-files.mjs"

/**
 * Linux shares the processors among sessions first, and each test file and server is a session. So `nice` alone would do nothing:
 * the command gets a session of its own, with a tenth of a share. With less, it would hardly advance on a machine that others keep busy.
 */
const LOWERED = [ "/bin/sh", "-c", `{ echo 10 > /proc/self/autogroup; } 2> /dev/null; exec "$(PATH=$PATH:/usr/bin:/bin; command -v nice)" -n 10 "$@"`, "sh" ]

/**
 * A command counts as one test, unless its output has cargo's counts.
 * @param {string[]} command
 * @param {object} [options]
 * @param {boolean} [options.isLive] passes the output on at once; otherwise it comes in one piece, at the end
 * @param {boolean} [options.yields] runs at a low priority on Linux; for work without deadlines
 * @param {boolean} [options.failsOnWarning] of the Rust compiler
 * @param {NodeJS.ProcessEnv} [options.env]
 */
export function runCommand (command, { isLive = false, yields = false, failsOnWarning = false, env = process.env } = {}) {
    return new Promise((resolve) => {
        const isLowered = yields && process.platform === "linux", [ program, ...args ] = isLowered ? [ ...LOWERED, ...command ] : command
        const child = spawn(program, args, { cwd: root, env, detached: isLowered, stdio: [ "ignore", "pipe", "pipe" ] })
        // A Ctrl+C at the terminal does not reach another session.
        if (isLowered)
            child.on("exit", endOnSignal(() => process.kill(-child.pid, "SIGTERM")))
        let output = ""
        const take = (chunk) => {
            output += chunk
            if (isLive)
                process.stdout.write(chunk)
        }
        child.stdout.on("data", take)
        child.stderr.on("data", take)
        child.on("error", (error) => {
            console.error(error.message)
            resolve({ passed: 0, failed: 1, failures: [ { name: program, reason: error.message } ] })
        })
        child.on("close", (code) => {
            if (!isLive)
                process.stdout.write(`\n${command.join(" ")}\n${output}`)
            const hasWarned = failsOnWarning && /^warning: .* generated \d+ warning/m.test(output)
            resolve(counted(output, code === 0 && !hasWarned))
        })
    })
}

function counted (output, ok) {
    const sum = { passed: 0, failed: 0, failures: [ ...output.matchAll(/^test (.*) \.\.\. FAILED$/gm) ].map(([ , name ]) => ({ name, reason: "see above" })) }
    const results = [ ...output.matchAll(/^test result: .*? (\d+) passed; (\d+) failed;/gm) ]
    for (const [ , passed, failed ] of results) {
        sum.passed += Number(passed)
        sum.failed += Number(failed)
    }
    if (results.length === 0)
        sum.passed = ok ? 1 : 0
    if (!ok && sum.failed === 0)
        sum.failed = 1
    return sum
}
