// What other releases store on etcd. Format 1 is that of 2.0.0-alpha.1, format 2 that of 2.0.0-beta.1.
import assert from "node:assert/strict"
import { test } from "node:test"
import { opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { base64, etcd } from "../support/servers.mjs"

watchLeaks()

/** Recorded, and the same in both formats. They differ in the names of keys, and in the numbers of the readers' common leases. */
const NOTE = "{\"owner\":\"other-1\",\"mode\":\"MODE\",\"host\":\"web\",\"pid\":7,\"thread\":0,\"label\":\"recorded\",\"since\":1798515900000}"
const SHARED = "{\"mode\":\"shared\"}"
const [ SESSION, EVEN, ODD ] = [ "2", "4", "5" ]
const FORMATS = [
    { format: "format 1", name: "other-1", value: NOTE, common: EVEN, label: "recorded" },
    { format: "format 2", name: "other-1-0000", value: NOTE, common: ODD, label: "recorded" },
    { format: "an unknown format", name: "x", value: "{\"who\":[7]}", common: ODD, label: null }
]

test("values of other releases", async (t) => {
    const server = await etcd(t, { params: { ttl: 300, connect_timeout: 30 } })
    const { admin } = server
    for (const ID of [ SESSION, EVEN, ODD ])
        await admin.call("/v3/lease/grant", { ID, TTL: 300 })
    const put = (key, value, lease = SESSION) => admin.call("/v3/kv/put", { key: base64(`IPC-Mutex-RPM-${key}`), value: base64(value), lease })
    const below = async (prefix) => (await admin.keys()).filter(({ key }) => key.startsWith(`IPC-Mutex-RPM-${prefix}`))
    const labels = (entries) => entries.map(({ label }) => label ?? null)

    for (const [ at, { format, name, value, common, label } ] of FORMATS.entries()) {
        await t.test(`a writer of ${format} keeps everybody out`, async (t) => {
            const mutex = await opened(t, server.url(`w${at}`))
            await put(`w${at}-lock`, value.replace("MODE", "exclusive"))
            assert.deepEqual([ await mutex.tryAcquire(), await mutex.tryAcquire({ shared: true }) ], [ false, false ])
            assert.deepEqual(labels((await mutex.query()).held), [ label ])
        })

        await t.test(`a reader of ${format} keeps writers out, and keeps its lease while another reader comes and goes`, async (t) => {
            const mutex = await opened(t, server.url(`r${at}`))
            await put(`r${at}-lock`, SHARED, common)
            await put(`r${at}-readers/${name}`, value.replace("MODE", "shared"))
            assert.equal(await mutex.tryAcquire(), false)
            assert.deepEqual(labels((await mutex.query()).held), [ label ])
            await (await mutex.tryLock({ shared: true })).release()
            assert.equal((await below(`r${at}-lock`))[0].lease, common)
            assert.equal((await below(`r${at}-readers/`)).length, format === "format 1" ? 2 : 1)
        })

        await t.test(`a waiter of ${format} is not overtaken`, async (t) => {
            const mutex = await opened(t, server.url(`q${at}`))
            await mutex.acquire()
            await put(`q${at}-queue/${name}`, value.replace("MODE", "exclusive"))
            assert.deepEqual(labels((await mutex.query()).pending), [ label ])
            await mutex.release()
            assert.equal(await mutex.tryAcquire(), false)
        })
    }

    await t.test("a value has the fields of both formats, and sorts before their values", async (t) => {
        const mutex = await opened(t, server.url("own"))
        await mutex.lock({ shared: true })
        const [ main, reader ] = await below("own-")
        assert.equal(main.value, SHARED)
        assert.deepEqual(Object.keys(JSON.parse(reader.value)).sort(), [ ...Object.keys(JSON.parse(NOTE)), "granted" ].sort())
        assert.match(reader.value, /^\{"mode":/)
    })

    for (const lease of [ "session", "common" ])
        await t.test(`a format 1 reader is never the last one under this process's ${lease} lease, which it would revoke`, async (t) => {
            const mutex = await opened(t, server.url(lease)), note = NOTE.replace("MODE", "shared")
            if (lease === "common") {
                await put(`${lease}-lock`, SHARED)
                await put(`${lease}-readers/other-1-0000`, note)
            }
            await mutex.acquire({ shared: true })
            await admin.remove(`IPC-Mutex-RPM-${lease}-readers/other-1-0000`)
            await put(`${lease}-readers/other-1`, note)
            await mutex.release()
            await (await mutex.lock({ shared: true })).release()
            assert.equal((await below(`${lease}-readers/`)).length, 2)
            const writing = mutex.lock()
            await pending(mutex, 1)
            await admin.remove(`IPC-Mutex-RPM-${lease}-readers/other-1`)
            await writing
            assert.deepEqual(await below(`${lease}-readers/`), [])
        })
})
