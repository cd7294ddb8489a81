// A program of examples/shutdown whose connections may idle for a day, so that a shutdown which waits for one never ends.
import { subscribe, unsubscribe } from "node:diagnostics_channel"

subscribe("http.server.request.start", function lengthen ({ server }) {
    server.keepAliveTimeout = 24 * 3_600_000
    unsubscribe("http.server.request.start", lengthen)
})

await import(`../../examples/shutdown/${process.argv[2]}`)
