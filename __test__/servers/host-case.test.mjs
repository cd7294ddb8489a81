// Host names ignore case. musl compares them with the entries of /etc/hosts byte by byte.
import assert from "node:assert/strict"
import { createRequire } from "node:module"
import { test } from "node:test"
import { withHosts } from "../support/hosts-file.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { servers } from "../support/servers.mjs"

watchLeaks()

const HOSTS = "127.0.0.1 localhost\n127.0.0.1 lower.invalid Mixed.invalid\n"
const NAMES = [ "LOWER.invalid", "mixed.invalid", "Mixed.invalid" ]
const PROGRAM = `const { Mutex } = require(${JSON.stringify(createRequire(import.meta.url).resolve("../../index.js"))})
    async function use (url) {
        const mutex = new Mutex(url)
        await mutex.open()
        await mutex.withLock(() => {})
        await mutex.close()
    }
    Promise.all(JSON.parse(process.env.URLS).map((url) => use(url).then(() => "locked", (error) => error.message)))
        .then((results) => console.log(JSON.stringify(results)))`

for (const name of Object.keys(servers))
    test(`${name}: a host finds its entry in /etc/hosts in any case`, async (t) => {
        const server = await servers[name](t)
        const urls = NAMES.map((host, index) => server.url(`case-${index}`, { ttl: 30, connect_timeout: 30 }).replace("127.0.0.1", host))
        const said = await withHosts(t, HOSTS, PROGRAM, { URLS: JSON.stringify(urls) })
        if (said === undefined)
            return t.skip("no right to change what a name means")
        assert.deepEqual(JSON.parse(said), NAMES.map(() => "locked"))
    })
