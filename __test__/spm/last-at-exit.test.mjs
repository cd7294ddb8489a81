// On Windows, an exit listener releases the locks on servers. The program's own listeners must still have them.
import assert from "node:assert/strict"
import { execFileSync } from "node:child_process"
import { test } from "node:test"
import { fileURLToPath } from "node:url"

const MODULE = fileURLToPath(new URL("../../lib/addon/last-at-exit.js", import.meta.url))

test("the listeners of two copies run after the program's, and do not overtake each other without end", () => {
    const program = `
        const say = (word) => () => require("node:fs").writeSync(1, word + " ")
        let moves = 0
        process.on("newListener", () => ++moves > 100 && process.exit(1))
        for (const copy of [ "first", "second" ]) {
            require(process.argv[1]).lastAtExit(say(copy))
            delete require.cache[process.argv[1]]
        }
        process.on("exit", say("program"))`
    assert.equal(execFileSync(process.execPath, [ "-e", program, MODULE ], { encoding: "utf8" }), "program first second ")
})
