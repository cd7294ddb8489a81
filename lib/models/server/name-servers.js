// @ts-check
"use strict"

/**
 * Encodes this thread's DNS servers, which `dns.setServers()` may have changed, for a store that makes DNS queries itself. Empty for other stores.
 * The result is appended to the environment variables that `remoteOpen()` gets, and crates/backend/src/url/environment.rs reads it.
 * @param {{ needsNameServers?: boolean }} target
 */
function nameServers ({ needsNameServers }) {
    try {
        return needsNameServers ? `\0name servers=${require("node:dns").promises.getServers().join(" ")}` : ""
    }
    catch {
        // A runtime other than Node.js may lack `getServers()`, or forbid the call. The addon then uses the system's DNS servers.
        return ""
    }
}

module.exports = { nameServers }
