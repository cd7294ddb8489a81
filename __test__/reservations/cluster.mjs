// Reservations between the processes of a cluster.
import { test } from "node:test"
import assert from "node:assert/strict"
import { execFile } from "node:child_process"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"

export function inCluster () {
    test("a reservation outlives its worker, and the next worker releases it", async () => {
        const { stdout } = await promisify(execFile)(process.execPath, [ fileURLToPath(new URL("cluster-program.mjs", import.meta.url)) ])
        assert.equal(stdout, "first: reserved\nsecond: refused, released true\nprimary: null\n")
    })
}
