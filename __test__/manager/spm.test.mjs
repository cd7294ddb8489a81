import { test } from "node:test"
import assert from "node:assert/strict"
import { watchLeaks } from "../support/leaks.mjs"
import { fewest } from "../support/fewest.mjs"
import { suite } from "./suite.mjs"
import { LockManager, aborted } from "../support/manager/world.mjs"

watchLeaks()
suite({ name: "spm", isReference: true, url: (id) => `spm:${id}` })

test("the loss of thousands of locks that were taken together costs less than to take them", async () => {
    const ratio = await fewest(3, async () => {
        const locks = new LockManager("spm:")
        const begun = process.cpuUsage()
        const { signal } = await locks.lock(Array.from({ length: 12_000 }, (_, number) => `n${number}`))
        const taken = process.cpuUsage(begun)
        await locks.close()
        assert.equal((await aborted(signal)).code, "ERR_CLOSED")
        return process.cpuUsage(begun).user / taken.user
    })
    assert.ok(ratio < 3, `${ratio} times the processor time`)
})
