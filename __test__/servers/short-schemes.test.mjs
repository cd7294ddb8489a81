// consul:// and etcd:// are short for the rpm+ forms of a manager's URL.
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { inspect } from "node:util"
import { LockManager, Mutex } from "../../index.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { manager } from "../support/manager/world.mjs"
import { consul, etcd } from "../support/servers.mjs"

watchLeaks()
const servers = { consul: await consul(after), etcd: await etcd(after) }

for (const [ scheme, server ] of Object.entries(servers)) {
    test(`${scheme}:// names the same locks as rpm+${scheme}://`, async (t) => {
        const place = `://${server.host}:${server.port}`, query = "?ttl=300&connect_timeout=60"
        const at = (url) => manager(t, { url: () => url + query })
        await at(`rpm+${scheme}${place}/`).lock("held")
        for (const url of [ scheme + place, `${scheme.toUpperCase()}${place}/` ]) {
            assert.equal(await at(url).tryLock("held"), null)
            assert.equal(await at(url).withLock("free", () => "ran"), "ran")
        }
    })

    test(`${scheme}:// takes a name beside the URL, and refuses a path without showing the secret`, () => {
        const url = `${scheme}://x:hunter2@db.example`
        assert.equal(new Mutex(url, { name: "shop" }).id, "shop")
        for (const create of [ () => new LockManager(`${url}/shop`), () => new Mutex(`${url}/shop`), () => new Mutex(`${url}/shop`, { name: "a" }) ])
            assert.throws(create, (error) => error.code === "ERR_INVALID_URL" && !inspect(error).includes("hunter2"))
    })
}
