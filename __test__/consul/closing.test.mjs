// A waiter takes a process that has closed in good order for a dead one, and plans to free that process's locks after a `ttl`.
import { test } from "node:test"
import { PATIENT, managerOf } from "../support/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { consul, noLeftovers } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"

watchLeaks({ grace: 120_000 })

test("that plan keeps no connection open after the waiter's close()", async (t) => {
    const server = await consul(t), proxy = await startProxy(server, t), params = { ...PATIENT, ttl: 600 }
    const holder = managerOf(t, server, {}, params), waiter = managerOf(t, { url: (id, more) => server.url(id, more, proxy.port) }, {}, params)
    let hasEndedSession = false
    proxy.screen((bytes) => { hasEndedSession ||= bytes.includes("/v1/session/destroy") })
    const lock = await holder.lock("job"), waiting = waiter.withLock("job", () => {})
    await waitFor(async () => (await server.admin.keys()).some(({ key }) => key.endsWith("/alive")), { timeout: 120_000, what: "a ping" })
    await lock.release()
    await waiting
    await holder.close()
    await waitFor(() => hasEndedSession, { timeout: 120_000, what: "the waiter to end the holder's session" })
    await waiter.close()
    await noLeftovers(server, { timeout: 90_000 })
})
