import { test } from "node:test"
import assert from "node:assert/strict"
import { Client } from "../../lib/models/cluster/client.js"
import { ANSWER, VERSION } from "../../lib/models/cluster/frames.js"

test("a primary without semaphores is asked for locks, but not for permits", () => {
    const sent = [], codes = [], failed = ({ code }) => codes.push(code)
    const client = new Client((words) => sent.push(words), () => "")
    client.hear([ ANSWER.WELCOME, VERSION, 0 ], 0)
    client.ask({ number: 1 }, { shared: true, wait: true, permits: 2049, failed })
    assert.deepEqual([ codes, sent ], [ [ "ERR_PRIMARY" ], [] ])
    client.ask({ number: 1 }, { shared: true, wait: true, permits: 0, failed })
    assert.deepEqual([ codes.length, sent.length ], [ 1, 1 ])
})
