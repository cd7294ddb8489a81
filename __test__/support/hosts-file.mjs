// Runs a program with an /etc/hosts of its own, in a private mount namespace.
import { execFile } from "node:child_process"
import { mkdtemp, rm, writeFile } from "node:fs/promises"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { promisify } from "node:util"

const run = promisify(execFile)

/** What a program prints that runs with `hosts` as its /etc/hosts; undefined where that cannot be had. */
export async function withHosts (t, hosts, program, env) {
    const folder = await mkdtemp(join(tmpdir(), "hosts-"))
    t.after(() => rm(folder, { recursive: true }))
    await writeFile(join(folder, "hosts"), hosts)
    const script = "mount --bind \"$0/hosts\" /etc/hosts && exec \"$@\""
    const inside = (...command) => run("unshare", [ "-m", "sh", "-c", script, folder, ...command ], { env: { ...process.env, ...env } })
    const isPossible = await inside("true").then(() => true, () => false)
    return isPossible ? (await inside(process.execPath, "-e", program)).stdout.trim() : undefined
}
