import { test } from "node:test"
import assert from "node:assert/strict"
import { ChurnMap } from "../../lib/host/churn-map.js"

test("entries keep their values and their order while thousands of others come and go", () => {
    const map = new ChurnMap()
    for (let key = 0; key < 3000; key++) {
        map.set(key, `#${key}`)
        if (key % 1000 !== 0)
            map.delete(key)
    }
    assert.deepEqual([ ...map.values() ], [ "#0", "#1000", "#2000" ])
    assert.deepEqual([ map.get(1000), map.has(1000), map.has(1001) ], [ "#1000", true, false ])
})
