// @ts-check
"use strict"

/*
 * ipc-mutex/shutdown. index.d.ts documents its functions. Loading it installs nothing, and needs no addon.
 *
 * signals.js has onShutdown(). servers.js finds the servers, closer.js closes one, and http1.js ends its HTTP/1 connections.
 */

const { allServersCloser, serverCloser } = require("./servers.js")
const { onShutdown } = require("./signals.js")

module.exports = { allServersCloser, onShutdown, serverCloser }
