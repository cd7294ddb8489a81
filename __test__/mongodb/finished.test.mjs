// time limit: 600 s
import { test } from "node:test"
import { assertFinishedAfterCut } from "../manager/cut-release.mjs"
import { mongodb } from "../support/servers.mjs"

test("after a cut before the release, the error has the function's value", async (t) => assertFinishedAfterCut(t, await mongodb(t)))
