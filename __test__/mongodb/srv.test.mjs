// mongodb+srv://, beside MongoDB's own client. Both run in a network with only a loopback device, so no query can leave the test.
import assert from "node:assert/strict"
import { execFileSync } from "node:child_process"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { after, before, describe, test } from "node:test"
import { startChild } from "../support/children.mjs"
import { onHosts } from "../support/hosts.mjs"
import { startMongodb } from "../support/servers.mjs"
import { inPath } from "../support/software.mjs"

const CLUSTER = "cluster0.shop.test", MEMBER = "member.shop.test"
const SETTINGS = { "resolv.conf": "nameserver 127.0.0.1\noptions timeout:30\n", "nsswitch.conf": "hosts: dns\n" }
const ISOLATE = `"$0" link set lo up && for file in *.conf; do mount --bind $file /etc/$file || exit; done && exec "$@"`

describe("a seed list from DNS", inPath("openssl") ? onHosts : { skip: "needs openssl" }, () => {
    let server, certificate
    const file = (name) => join(server.folder, name)

    before(async () => {
        server = await startMongodb({ nodes: 1, password: true })
        await server.admin.command({ createUser: "atlas", pwd: server.password, roles: [ { role: "readWrite", db: "app" } ] }, "admin")
        for (const [ name, text ] of Object.entries(SETTINGS))
            writeFileSync(file(name), text)
        execFileSync("openssl", [ "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=member",
            "-addext", `subjectAltName=DNS:${MEMBER},IP:127.0.0.1`, "-addext", "basicConstraints=CA:FALSE",
            "-keyout", file("srv.key"), "-out", file("srv.crt") ], { stdio: "pipe" })
        certificate = { cert: readFileSync(file("srv.crt"), "utf8"), key: readFileSync(file("srv.key"), "utf8") }
    })
    after(() => server?.close())

    /** A host whose name begins with "gone" has no address. */
    const zoneOf = ({ hosts = [ MEMBER ], txt, service = "mongodb", port = server.port }) => ({
        ...Object.fromEntries(hosts.filter((host) => !host.startsWith("gone")).map((host) => [ host, { A: [ "127.0.0.1" ] } ])),
        ...txt && { [CLUSTER]: { TXT: txt } },
        [`_${service}._tcp.${CLUSTER}`]: { SRV: hosts.map((host) => ({ host, port })) }
    })

    async function connectBoth (t, { user = "tester", name = CLUSTER, query = "w=majority", tls = true, selectionTimeout = 120_000, moved, ...records }) {
        const plan = {
            url: `mongodb+srv://${user}:${server.password}@${name}/app?${query}`, zone: zoneOf(records), selectionTimeout, moved,
            path: join(server.nodes[0].how.folder, `mongodb-${server.port}.sock`), port: server.port, tls: tls && certificate
        }
        const child = await startChild(t, new URL("./srv-network.mjs", import.meta.url), [ JSON.stringify(plan) ], {
            execPath: inPath("unshare"), execArgv: [ "--net", "--mount", "sh", "-c", ISOLATE, inPath("ip"), process.execPath ],
            cwd: server.folder, env: { NODE_EXTRA_CA_CERTS: file("srv.crt") }
        })
        return await child.message("outcome", { timeout: 240_000 })
    }

    for (const [ what, plan ] of Object.entries({
        "records as Atlas has them": { user: "atlas", txt: [ [ "authSource=admin&replicaSet=rs" ] ] },
        "a TXT record of several strings": { user: "atlas", txt: [ [ "authSo", "urce=admin" ] ] },
        "a URL that overrides the TXT record": { query: "authSource=app&replicaSet=rs", txt: [ [ "authSource=admin&replicaSet=other" ] ] },
        "no TXT record, and tls=false": { query: "tls=false", tls: false },
        "srvServiceName": { query: "srvServiceName=custom", service: "custom" },
        "more hosts than fit into a datagram, most of them gone": { hosts: [ ...Array.from({ length: 15 }, (_, at) => `gone${at}.shop.test`), MEMBER ] }
    }))
        test(`both clients connect with ${what}`, async (t) => {
            const { ours, theirs, serverNames } = await connectBoth(t, plan)
            assert.deepEqual({ ours, theirs }, { ours: "works", theirs: "works" })
            assert.equal(serverNames[0], plan.tls === false ? undefined : MEMBER)
        })

    for (const [ what, plan, cause ] of [
        [ "a name without SRV records", { name: "typo.shop.test" }, /SRV/ ],
        [ "a host of another domain", { hosts: [ MEMBER, "member.othershop.test" ] }, /domain/ ],
        [ "two TXT records", { txt: [ [ "authSource=app" ], [ "replicaSet=rs" ] ] }, /TXT/ ],
        [ "a TXT record that turns TLS off", { txt: [ [ "tls=false" ] ], tls: false }, /TXT/ ],
        [ "a load balancer in the TXT record", { txt: [ [ "loadBalanced=true" ] ] }, /loadBalanced/ ],
        [ "another set than that of the TXT record", { txt: [ [ "replicaSet=other" ] ], selectionTimeout: 500 }, /replica ?set/i ],
        [ "a certificate for another host", { hosts: [ "stranger.shop.test" ], selectionTimeout: 500 }, /certificate/ ]
    ])
        test(`both clients refuse ${what}`, async (t) => {
            const { ours, theirs } = await connectBoth(t, plan)
            assert.notEqual(theirs, "works")
            assert.match(ours, cause)
            assert.ok(!ours.includes(server.password))
        })

    test("a hold survives when the cluster moves to an address that only DNS knows", async (t) => {
        const port = server.port + 1
        assert.equal((await connectBoth(t, { moved: { port, zone: zoneOf({ port }) } })).ours, "works")
    })
})
