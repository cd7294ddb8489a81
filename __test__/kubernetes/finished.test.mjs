// time limit: 600 s
import { test } from "node:test"
import { assertFinishedAfterCut } from "../manager/cut-release.mjs"
import { kubernetes } from "../support/servers.mjs"

test("after a cut before the release, the error has the function's value", async (t) => {
    const server = await kubernetes(t)
    await assertFinishedAfterCut(t, server, (params, port) => server.url("", params, { port }))
})
