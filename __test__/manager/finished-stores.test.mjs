// time limit: 600 s
import { test } from "node:test"
import { servers } from "../support/servers.mjs"
import { assertFinishedAfterCut } from "./cut-release.mjs"

for (const [ name, start ] of Object.entries(servers))
    test(`${name}: after a cut before the release, the error has the function's value`, async (t) => assertFinishedAfterCut(t, await start(t)))
