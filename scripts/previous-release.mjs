// The previous release. As a command, it prints the scripts that .ci/run must pass: a newer version needs the release's run too.
import { readFileSync } from "node:fs"

export const PREVIOUS = { version: "4.0.0", commit: "e8fb05b9" }

/** The runs of `version`, by their names in package.json. Versions only rise, so any other than the previous one is newer. */
export const runsOf = (version) => [ "test", "test:extended", ...version === PREVIOUS.version ? [] : [ "test:release" ] ]

if (import.meta.main)
    console.log(runsOf(JSON.parse(readFileSync(new URL("../package.json", import.meta.url), "utf8")).version).join(" "))
