// @ts-check
"use strict"

/* Closes HTTP/1 servers without a failed request, and without a wait for idle clients. */

const { subscribe } = require("node:diagnostics_channel")
const { Server } = require("node:http")
const { wrongType } = require("../../messages/argument-errors.js")

/** For how many milliseconds after the close a new connection may still send its first request. */
const FIRST_REQUEST_TIMEOUT = 1000

/* A server keeps its closer, and the process its set of servers. So a hot reload adds no listeners, and knows the earlier connections. */
const CLOSER = Symbol.for("ipc-mutex: closes this server")
const SERVERS = Symbol.for("ipc-mutex: HTTP servers")

const host = /** @type {{ [SERVERS]?: Set<Server>, _getActiveHandles?: () => any[] }} */ (process)

/** The open servers and sockets of the process, among others. */
const activeHandles = () => host._getActiveHandles?.() ?? []

/** @param {Server} server */
function createCloser (server) {
    /** @type {Set<import("node:net").Socket>} */
    const sockets = new Set()
    const add = (/** @type {import("node:net").Socket} */ socket) => sockets.add(socket.on("close", () => sockets.delete(socket)))
    server.on("connection", add)
    activeHandles().filter((handle) => handle.server === server).forEach(add)

    function dropUnused () {
        for (const socket of sockets)
            if (socket.bytesRead === 0)
                socket.destroy()
    }

    /** @returns {Promise<void>} */
    const close = () => new Promise((closed) => {
        // The only error is that the server was closed already. The callback still waits for its connections.
        server.close(() => closed(undefined))
        server.closeIdleConnections()
        // A connection that is busy now ends soon after its response, or with the next one.
        server.keepAliveTimeout = 1
        server.prependListener("request", (_request, response) => response.setHeader("Connection", "close"))
        // Browsers and load balancers open connections in advance.
        setTimeout(dropUnused, FIRST_REQUEST_TIMEOUT).unref()
    })

    /** @type {Promise<void> | undefined} the close in progress. After hot reloads, the function of each one asks for it */
    let closing
    return () => {
        if (closing === undefined || server.listening)
            closing = close().finally(() => closing = undefined)
        return closing
    }
}

/**
 * @param {any} server
 * @returns {() => Promise<void>}
 */
function serverCloser (server) {
    if (typeof server?.close !== "function" || typeof server.on !== "function")
        throw wrongType("server", "an HTTP server, such as the result of Express's listen() or Fastify's app.server", server)
    return server[CLOSER] ??= createCloser(server)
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
