// Runs the tests with one title, up to the first failure, and tells a failure from a hang.
import { spawn } from "node:child_process"

/** In milliseconds. It is longer than any wait of a test, so a run that reaches it hangs. */
const LIMIT = 300_000

/** `failureType` of a test that has thrown. The other types mean that it was cancelled or timed out, or that a hook or a subtest failed. */
const THROWN = /^ *failureType: '(testCodeFailure|uncaughtException|unhandledRejection)'$/m
/** Such an error comes from a change that no longer fits the names around it. */
const MISFIT = /^ *name: '(ReferenceError|SyntaxError)'$/m

/** @typedef {{ cwd: string, env: NodeJS.ProcessEnv, limit?: number }} Options */
/** @typedef {{ outcome: "passes" | "fails" | "gives no verdict", detail?: string }} Result */

/**
 * @param {string} file
 * @param {string} title a part of it
 * @param {Options} options
 * @returns {Promise<Result>}
 */
export function tryInNode (file, title, options) {
    const failure = (output) => {
        for (const [ , , name, report ] of output.matchAll(/^( *)not ok \d+ - (.*)\n((?:.*\n)*?)\1 {2}\.\.\.$/gm))
            if (THROWN.test(report) && !MISFIT.test(report))
                return `${name}: ${/^ *error: (?:\|-\n *)?(.*)$/m.exec(report)?.[1]}`
    }
    const args = [ "--test-reporter=tap", `--test-name-pattern=${RegExp.escape(title)}`, file ]
    return run(process.execPath, args, options, { failure, success: /^# pass [1-9]/m })
}

/**
 * @param {string} program that has the unit tests of a crate
 * @param {string} name a part of it
 * @param {Options} options
 * @returns {Promise<Result>}
 */
export function tryInRust (program, name, options) {
    const failure = (output) => /^---- (\S+) stdout ----$[^]*?panicked at .*\n(.*)\n/m.exec(output)?.slice(1).join(": ")
    return run(program, [ name ], options, { failure, success: /^test result: ok\. [1-9]/m })
}

/** In a process group of its own, so that its children end with it. The tests' reaper then ends their servers. */
async function run (program, args, { cwd, env, limit = LIMIT }, { failure, success }) {
    const child = spawn(program, args, { cwd, env, detached: true, stdio: [ "ignore", "pipe", "pipe" ] })
    let output = "", hangs = false
    const end = () => {
        try {
            process.kill(-child.pid, "SIGKILL")
        }
        catch {
            // It is gone already.
        }
    }
    const timer = setTimeout(() => {
        hangs = true
        end()
    }, limit)
    process.on("exit", end)
    child.on("exit", end)
    for (const stream of [ child.stdout, child.stderr ])
        stream.setEncoding("utf8").on("data", (text) => {
            output += text
            if (failure(output) !== undefined)
                end()
        })
    const code = await new Promise((resolve, reject) => child.on("close", resolve).on("error", reject))
    clearTimeout(timer)
    process.off("exit", end)
    const detail = failure(output)
    if (detail !== undefined)
        return { outcome: "fails", detail }
    if (code === 0 && success.test(output))
        return { outcome: "passes" }
    return { outcome: "gives no verdict", detail: hangs ? "it hangs" : code === 0 ? "no test has run" : output.slice(-2000) }
}
