// The values that a process finds on etcd: those of 2.12.0, and foreign ones.
import assert from "node:assert/strict"
import { test } from "node:test"
import { opened } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { base64, etcd } from "../support/servers.mjs"

watchLeaks()

const NOTE = "{\"mode\":\"MODE\",\"host\":\"web\",\"pid\":7,\"thread\":0,\"label\":\"recorded\",\"since\":1798515900000,\"owner\":\"other-1\",\"granted\":0}"
const SHARED = "{\"mode\":\"shared\"}"
/** The numbers of two leases. */
const SESSION = "2", COMMON = "5"
const FORMATS = [
    { format: "2.12.0", name: "other-1-0000", value: NOTE, label: "recorded" },
    { format: "an unknown format", name: "x", value: "{\"who\":[7]}", label: null }
]

test("values of other releases", async (t) => {
    const server = await etcd(t, { params: { ttl: 300, connect_timeout: 30 } })
    const { admin } = server
    for (const ID of [ SESSION, COMMON ])
        await admin.call("/v3/lease/grant", { ID, TTL: 300 })
    const put = (key, value, lease = SESSION) => admin.call("/v3/kv/put", { key: base64(`IPC-Mutex-RPM-${key}`), value: base64(value), lease })
    const below = async (prefix) => (await admin.keys()).filter(({ key }) => key.startsWith(`IPC-Mutex-RPM-${prefix}`))
    const labels = (entries) => entries.map(({ label }) => label ?? null)

    for (const [ at, { format, name, value, label } ] of FORMATS.entries()) {
        await t.test(`a writer of ${format} keeps everybody out`, async (t) => {
            const mutex = await opened(t, server.url(`w${at}`))
            await put(`w${at}-lock`, value.replace("MODE", "exclusive"))
            assert.deepEqual([ await mutex.tryAcquire(), await mutex.tryAcquire({ shared: true }) ], [ false, false ])
            assert.deepEqual(labels((await mutex.query()).held), [ label ])
        })

        await t.test(`a reader of ${format} keeps writers out, and keeps its lease while another reader comes and goes`, async (t) => {
            const mutex = await opened(t, server.url(`r${at}`))
            await put(`r${at}-lock`, SHARED, COMMON)
            await put(`r${at}-readers/${name}`, value.replace("MODE", "shared"))
            assert.equal(await mutex.tryAcquire(), false)
            assert.deepEqual(labels((await mutex.query()).held), [ label ])
            await (await mutex.tryLock({ shared: true })).release()
            assert.equal((await below(`r${at}-lock`))[0].lease, COMMON)
            assert.equal((await below(`r${at}-readers/`)).length, 1)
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

    await t.test("a release that hands the lock to another process's waiter writes the time of the grant", async (t) => {
        const mutex = await opened(t, server.url("heir"))
        await mutex.acquire()
        await put("heir-queue/other-1-0000", NOTE.replace("MODE", "exclusive"))
        await mutex.release()
        const { owner, since, granted } = JSON.parse((await below("heir-lock"))[0].value)
        assert.deepEqual([ owner, since, granted > 0 ], [ "other-1", JSON.parse(NOTE).since, true ])
    })

    await t.test("a value has the fields of 2.12.0, in the same order", async (t) => {
        const mutex = await opened(t, server.url("own"))
        await mutex.lock({ shared: true })
        const [ main, reader ] = await below("own-")
        assert.equal(main.value, SHARED)
        assert.deepEqual(Object.keys(JSON.parse(reader.value)), Object.keys(JSON.parse(NOTE)))
    })
})
