// @ts-check
"use strict"

/*
 * Ends the HTTP/1 connections of a closing server after their responses.
 *
 * No public property leads from a socket to its response, and recording each response would slow down every request. So this file reads two
 * internal fields of Node.js, and only during a close: `_httpMessage` is the oldest unsent response, and `parser.incoming` the newest request.
 * If a runtime lacks these fields, a connection ends by its keep-alive timeout.
 */

/** @typedef {import("node:http").IncomingMessage} Request */
/** @typedef {import("node:http").ServerResponse} Response */
/** @typedef {import("node:net").Socket & { _httpMessage?: Response | null, parser?: { incoming?: Request | null } | null }} Socket */

/** @type {WeakMap<Socket, Response>} the response that `announceClose()` has made the last of its connection */
const lastResponses = new WeakMap()

/**
 * Lets the newest response of `socket` say `Connection: close`, unless it has sent its headers. An earlier response must not say so, because
 * Node.js would drop the responses that are pipelined behind it. Nor may a response whose request is still being uploaded, because Node.js
 * would cut that upload right after the response.
 *
 * `setHeader()` would not do: after it, a route's `writeHead()` with a list of headers throws, or loses repeated ones.
 * @param {Socket} socket
 */
function announceClose (socket) {
    const response = socket._httpMessage
    if (!response)
        return
    if (response.req !== socket.parser?.incoming)
        response.once("finish", () => announceClose(socket))
    else if (!response.req.complete)
        response.req.prependOnceListener("end", () => announceClose(socket))
    else if (response.shouldKeepAlive && !response.headersSent) {
        response.shouldKeepAlive = false
        lastResponses.set(socket, response)
    }
}

/**
 * Makes the response to a request that arrives during the close say `Connection: close`. If `announceClose()` has chosen an earlier response of
 * that connection for this, that choice is undone where still possible, because Node.js would drop the new response behind it.
 * @param {Request} request
 * @param {Response} response
 */
function answerAsLast ({ socket }, response) {
    const running = lastResponses.get(socket)
    if (running?.headersSent === false)
        running.shouldKeepAlive = true
    response.shouldKeepAlive = false
}

/** @param {Socket} socket */
function destroyAfterResponses (socket) {
    if (socket._httpMessage)
        socket._httpMessage.once("finish", () => destroyAfterResponses(socket))
    else
        socket.destroySoon()
}

/**
 * Calls `closeIdle`, and keeps it from destroying two kinds of sockets that Node.js counts as idle: those whose response has ended but is not
 * sent yet, and, since Node.js 26, those that have received nothing yet. The first kind is destroyed once it has sent its responses.
 *
 * This file cannot pick the idle sockets itself: only Node.js knows whether the headers of a request have begun to arrive.
 * Node.js can only destroy all idle sockets at once, so `destroy()` of the two kinds is replaced during the call.
 * @param {Iterable<Socket>} sockets
 * @param {() => void} closeIdle
 * @returns {Socket[]} the sockets that were kept for their responses
 */
function spareUnfinished (sockets, closeIdle) {
    const spared = [ ...sockets ].filter((socket) => socket.bytesRead === 0 || socket._httpMessage?.writableEnded)
    const originals = new Map(spared.map((socket) => [ socket, socket.destroy ]))
    /** @type {Set<Socket>} */
    const idle = new Set()
    for (const socket of spared)
        socket.destroy = () => {
            idle.add(socket)
            return socket
        }
    try {
        closeIdle()
    }
    finally {
        for (const [ socket, destroy ] of originals)
            socket.destroy = destroy
    }
    const sending = [ ...idle ].filter((socket) => socket._httpMessage)
    sending.forEach(destroyAfterResponses)
    return sending
}

module.exports = { announceClose, answerAsLast, spareUnfinished }
