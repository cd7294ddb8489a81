// @ts-check
"use strict"

/* ipc-mutex/shutdown. index.d.ts documents its functions. Loading it installs nothing, and needs no addon. */

const { allServersCloser, serverCloser } = require("./servers.js")
const { onShutdown } = require("./signals.js")

module.exports = { allServersCloser, onShutdown, serverCloser }
