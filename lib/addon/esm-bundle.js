// @ts-check
"use strict"

// Throws a clear error if the package was bundled as an ES module that does not define `__filename`. Without it, the package cannot find the addon.
// Entry points load this module first, and it loads no other module, because `require` may throw in such a bundle too.

if (typeof __filename === "undefined")
    throw new Error("ipc-mutex cannot load its native binary: it was bundled as an ES module; mark ipc-mutex as external, " +
        "and install it in a node_modules beside the bundle. In Nitro 3, list it in traceDeps (docs/deploy.md)")
