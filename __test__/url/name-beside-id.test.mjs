// 2.0.0-alpha.1 had no option `name` and ignored it, so its programs may pass one beside a URL with an id.
import { test } from "node:test"
import assert from "node:assert/strict"
import { once } from "node:events"
import { Mutex } from "ipc-mutex"

for (const name of [ "other", 42, null ])
    test(`the id of a URL wins over the name ${name}, and a warning names the lock`, async (t) => {
        const id = `job-${name}`, warned = once(process, "warning")
        const named = new Mutex(`spm:${id}`, { name }), plain = new Mutex(`spm:${id}`)
        await Promise.all([ named.open(), plain.open() ])
        t.after(() => Promise.all([ named.close(), plain.close() ]))
        await named.withLock(async (lock) => assert.deepEqual([ lock.name, await plain.tryLock() ], [ id, null ]))
        const [ { message } ] = await warned
        assert.match(message, new RegExp(`^option "name" is ignored: the URL names the lock "${id}"`))
    })

test("on PostgreSQL, the warning says that a database ends with a slash", async () => {
    const warned = once(process, "warning")
    assert.equal(new Mutex("rpm+pgsql://h/app", { name: "job" }).id, "app")
    assert.match((await warned)[0].message, /the lock "app"; .* \/<database>\/$/)
})
