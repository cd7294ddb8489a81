// Sentinels, cluster nodes and the members of a replica set tell a client where to connect.
// To keep a client behind its own proxies, those ports are rewritten in the replies.

/** A port behind its host in a message, a redirection or an array, or as the field "port". All ports of tests have five digits, so no length changes. */
const PORT = /(?<=127\.0\.0\.1(?:[ :]|\r\n:|\r\n\$5\r\n)|\r\nport\r\n\$5\r\n)\d{5}\b/g

/** Lets replies that pass any of `proxies` name `proxies[n]` in place of `ports[n]`. */
export function announceProxies (ports, proxies) {
    const proxied = (port) => proxies[ports.indexOf(Number(port))]?.port ?? port
    for (const proxy of proxies)
        proxy.translate((bytes) => Buffer.from(bytes.toString("latin1").replace(PORT, proxied), "latin1"))
}
