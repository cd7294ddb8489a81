// time limit: 600 s
import { after } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { redisSentinel } from "../support/servers.mjs"
import { PATIENT } from "../support/world.mjs"
import { suite } from "./suite.mjs"

watchLeaks({ grace: 120_000 })
const server = await redisSentinel(after, { tls: true, user: "app", password: true, sentinelUser: "watcher", sentinelPassword: true })
// By default, a server that has just started grants nothing for a whole ttl.
suite({ name: "redis behind Sentinels", url: (id, params) => server.url(id, { ...PATIENT, grace: 1, ...params }), listsAll: true })
