// @ts-check
"use strict"

/* Finds the HTTP servers of the process, and gives each server one closer. */

const { subscribe } = require("node:diagnostics_channel")
const { Server } = require("node:http")
const { wrongType } = require("../../messages/argument-errors.js")
const { Closer } = require("./closer.js")

/*
 * A server keeps the function that closes it, and the process its set of servers. So a hot reload adds no listeners, and knows the earlier
 * connections. Other releases use both.
 */
const CLOSER = Symbol.for("ipc-mutex: closes this server")
const SERVERS = Symbol.for("ipc-mutex: HTTP servers")

const host = /** @type {{ [SERVERS]?: Set<Server>, _getActiveHandles?: () => any[] }} */ (process)

/** The open servers and sockets of the process, among others. */
const activeHandles = () => host._getActiveHandles?.() ?? []

/**
 * @param {any} server
 * @returns {() => Promise<void>}
 */
function serverCloser (server) {
    if (typeof server?.close !== "function" || typeof server.on !== "function")
        throw wrongType("server", "an HTTP server, such as the result of Express's listen() or Fastify's app.server", server)
    return server[CLOSER] ??= new Closer(server, activeHandles().filter((handle) => handle.server === server)).close
}

/**
 * @param {Set<Server>} servers
 * @param {unknown} candidate
 */
function track (servers, candidate) {
    if (candidate instanceof Server && !servers.has(candidate)) {
        servers.add(candidate)
        serverCloser(candidate)
    }
}

/** Returns the set of servers that have had a request, which keeps growing. */
function trackRequests () {
    /** @type {Set<Server>} */
    const servers = new Set()
    subscribe("http.server.request.start", (message) => track(servers, /** @type {{ server: unknown }} */ (message).server))
    return servers
}

/** @returns {() => Promise<void>} */
function allServersCloser () {
    const servers = host[SERVERS] ??= trackRequests()
    // The channel misses a request that began before this call, and a server that has had no request.
    const trackListening = () => activeHandles().forEach((handle) => track(servers, handle))
    trackListening()
    return async () => {
        trackListening()
        await Promise.all(Array.from(servers, (server) => serverCloser(server)()))
    }
}

module.exports = { allServersCloser, serverCloser }
