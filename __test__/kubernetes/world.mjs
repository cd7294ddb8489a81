// A namespace for each test, and an environment that leads to no other cluster.
import { on } from "node:events"
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import { LockManager } from "../../index.mjs"
import { freshId } from "../support/world.mjs"
import { atEnd } from "../support/ending.mjs"
import { startFront } from "./front.mjs"

/** With this `ttl`, no hold lapses, and the first renewal comes after 30 s. */
export const QUIET = Object.freeze({ ttl: 900, connect_timeout: 60 })

export function managerAt (t, url, options) {
    const locks = new LockManager(url, options)
    atEnd(t, () => locks.close())
    return locks
}

/** Each `relayed()` is a client of its own, like another process. */
export async function namespaceOf (t, server, verbs) {
    const namespace = freshId("n"), token = await server.admin.namespace(namespace, verbs)
    const url = (params, where) => server.url("", { ...QUIET, namespace, ...params }, { password: token, ...where })
    return {
        namespace, token, url,
        leases: (space) => server.admin.leases(space, namespace),
        async warning () {
            for await (const [ { code, message } ] of on(process, "warning"))
                if (code === "IPC_MUTEX_PERMISSION" && message.includes(`"${namespace}"`))
                    return message
        },
        async relayed (params, options) {
            const front = await startFront(t, server)
            return { front, locks: managerAt(t, url({ tls: false, ca: undefined, ...params }, { port: front.port }), options) }
        }
    }
}

/** Makes an empty folder the home, outside any pod, until the test ends. */
export function isolate (t) {
    const home = mkdtempSync(join(tmpdir(), "imt-kube-")), before = process.env
    process.env = { PATH: before.PATH, HOME: home, USERPROFILE: home }
    atEnd(t, () => {
        process.env = before
        rmSync(home, { recursive: true })
    })
    const write = (name, content, mode) => {
        mkdirSync(dirname(join(home, name)), { recursive: true })
        writeFileSync(join(home, name), content, { mode })
        return join(home, name)
    }
    const url = (params) => `kubernetes:?${new URLSearchParams({ ...QUIET, service_account: join(home, "account"), ...params })}`
    return { home, write, url }
}

/** A kubeconfig in JSON with one context. */
export const kubeconfig = (cluster, user, context) => JSON.stringify({
    "current-context": "test",
    clusters: [ { name: "c", cluster } ],
    users: [ { name: "u", user } ],
    contexts: [ { name: "test", context: { cluster: "c", user: "u", ...context } } ]
}, null, "\t")
