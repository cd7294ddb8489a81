// @ts-check
"use strict"

/* Closes one server without a failed request, and without a wait for idle clients. Until the close, nothing here runs for a request. */

const { announceClose, answerAsLast, spareUnfinished } = require("./http1.js")

/** @typedef {import("node:net").Socket} Socket */
/** @typedef {import("node:http2").Http2Session} Session */

/** For how many milliseconds of the close a new connection may still send its first request. */
const FIRST_REQUEST_TIMEOUT = 1000
/** For how many milliseconds a client may still read an ended response. Without a limit, a dead client would block the close. */
const READ_TIMEOUT = 5000

/**
 * Browsers and load balancers open connections in advance, and may never use them.
 * @param {Socket} socket
 */
function limitSilence (socket) {
    if (socket.bytesRead === 0)
        setTimeout(() => socket.bytesRead === 0 && socket.destroy(), FIRST_REQUEST_TIMEOUT).unref()
}

/** @param {Socket} socket */
function limitReading (socket) {
    const timer = setTimeout(() => socket.destroy(), READ_TIMEOUT).unref()
    socket.once("close", () => clearTimeout(timer))
}

/**
 * Lets an HTTP/2 session finish its streams, and refuse further ones. Node.js then ends the socket, and waits for the client to do the same.
 * @param {Session} session
 */
function closeSession (session) {
    // `session.socket` is a proxy that refuses destroy(), but a listener's `this` is the real socket.
    session.socket?.once("finish", /** @this {Socket} */ function () {
        limitReading(this)
    })
    session.close()
}

/**
 * Gives a session that has had no request the time for its first one.
 * @param {Session} session
 */
function closeAfterFirstRequest (session) {
    if (session.state.lastProcStreamID)
        closeSession(session)
    else
        setTimeout(closeSession, FIRST_REQUEST_TIMEOUT, session).unref()
}

/**
 * Whether this is an HTTP/2 server whose application handles the streams itself. A listener of "request" would make Node.js handle them too.
 * @param {import("node:net").Server} server
 */
const handlesOnlyStreams = (server) => "updateSettings" in server && server.listenerCount("request") === 0

/** The connections of one server, and its close. */
class Closer {
    #server
    /** @type {Set<Socket>} A TLS connection has two sockets, and only the inner one shows whether a request has begun. */
    #sockets = new Set()
    /** @type {Set<Session>} */
    #sessions = new Set()
    /** @type {Promise<void> | undefined} the close in progress. After hot reloads, the function of each one asks for it */
    #closing

    /**
     * @param {import("node:http").Server} server or a server of node:https or node:http2
     * @param {Socket[]} sockets those that it has already
     */
    constructor (server, sockets) {
        this.#server = server
        server.on("connection", this.#addSocket)
        server.on("secureConnection", this.#addSocket)
        server.on("session", this.#addSession)
        sockets.forEach(this.#addSocket)
    }

    /** A connection can still appear in this state, when its TLS handshake ends. */
    get #isClosing () {
        return this.#closing !== undefined && !this.#server.listening
    }

    #addSocket = (/** @type {Socket} */ socket) => {
        this.#sockets.add(socket.on("close", () => this.#sockets.delete(socket)))
        if (this.#isClosing)
            limitSilence(socket)
    }

    #addSession = (/** @type {Session} */ session) => {
        this.#sessions.add(session.on("close", () => this.#sessions.delete(session)))
        if (this.#isClosing)
            closeAfterFirstRequest(session)
    }

    close = () => {
        if (this.#closing === undefined || this.#server.listening)
            this.#closing = this.#closeNow().finally(() => this.#closing = undefined)
        return this.#closing
    }

    /** @returns {Promise<void>} */
    #closeNow () {
        const server = this.#server
        return new Promise((closed) => {
            this.#sessions.forEach(closeAfterFirstRequest)
            const sending = spareUnfinished(this.#sockets, () => {
                // The only error is that the server was closed already. The callback still waits for its connections.
                server.close(() => closed(undefined))
                server.closeIdleConnections?.()
            })
            sending.forEach(limitReading)
            this.#sockets.forEach(limitSilence)
            this.#sockets.forEach(announceClose)
            // A response may have promised keep-alive already. Its connection ends soon after it, or with the next response.
            server.keepAliveTimeout = 1
            if (!handlesOnlyStreams(server))
                server.prependListener("request", answerAsLast)
        })
    }
}

module.exports = { Closer }
