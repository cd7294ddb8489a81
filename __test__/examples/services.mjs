// Starts an example that is an HTTP service, and talks to it.
import { once } from "node:events"
import { request } from "node:http"
import { text } from "node:stream/consumers"
import { startChild, waitFor } from "../support/children.mjs"

const LONG = { timeout: 120_000 }

export async function startService (t, file, url) {
    const child = await startChild(t, new URL(file, import.meta.url), [ url ], { env: { PORT: "0", SHUTDOWN_TIMEOUT: "600000" } })
    const printed = (pattern) => waitFor(() => pattern.exec(child.stdout), { ...LONG, what: () => `${pattern}: ${child.stdout}${child.stderr}` })
    const [ , port ] = await printed(/listening on port (\d+)\n/)

    /** Resolves when the service has the head of a request, to a function that sends the body and gives the answer. */
    async function begin (method, path, body) {
        const json = JSON.stringify(body) ?? "", headers = { "content-type": "application/json", "content-length": json.length, expect: "100-continue" }
        const call = request({ host: "127.0.0.1", port, method, path, agent: false, headers })
        const answer = once(call, "response").then(async ([ response ]) => ({ status: response.statusCode, body: await text(response) }))
        await once(call, "continue")
        return () => {
            call.end(json)
            return answer
        }
    }

    return {
        child,
        begin,
        send: async (...args) => await (await begin(...args))(),
        /** Sends SIGTERM, runs `meanwhile` once the shutdown has begun, and expects a clean exit. */
        async stop (meanwhile) {
            process.kill(child.pid, "SIGTERM")
            await printed(/stopping/)
            const result = await meanwhile?.()
            await child.success(LONG)
            return result
        }
    }
}
