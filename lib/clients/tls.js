// @ts-check
"use strict"

/* Turns the options of `tls.connect()`, which the clients of Redis and PostgreSQL take, into the parameters of a URL. */

const native = require("../addon/native.js")
const { isObject, isSet, refusal, text } = require("./fields.js")

/** @typedef {{ host?: string, port?: string, takesServerName?: boolean }} Address */

const OBEYED = [ "ca", "cert", "key", "rejectUnauthorized" ]
/** Options that do not affect the security of a client's connection, and can be ignored. `require` is Sequelize's, and the last three are node-redis's. */
const IGNORED = [
    "requestCert", "enableTrace", "family", "autoSelectFamily", "autoSelectFamilyAttemptTimeout", "keepAlive", "keepAliveInitialDelay", "noDelay",
    "timeout", "signal", "require", "connectTimeout", "socketTimeout", "reconnectStrategy"
]
const ONLY_CA = "pass { parameters: { tls: \"verify-ca\" } } to verify ca without the host name"

/**
 * @param {string} name
 * @param {unknown} value
 * @param {Address} address
 * @param {boolean} verifies whether the client verifies its server
 * @returns {string | undefined} advice, if a connection to `address` cannot do what the option asks
 */
function objection (name, value, { host, port, takesServerName }, verifies) {
    switch (name) {
        case "servername":
            return value === host || takesServerName ? undefined : "it must equal the host"
        case "host":
            return value === host ? undefined : "it must equal the host"
        case "port":
            return String(value).trim() === port ? undefined : "it must equal the port"
        case "checkServerIdentity":
            return verifies ? `remove it, and ${takesServerName ? "set servername to the certificate's name, or " : ""}${ONLY_CA}` : undefined
        case "minVersion":
        case "maxVersion":
            return (value === "TLSv1.3") === (name === "maxVersion") ? undefined : "a manager offers both TLS 1.2 and 1.3"
        case "passphrase":
        case "pfx":
            return "pass cert and a decrypted key in PEM format"
        default:
            return OBEYED.includes(name) || IGNORED.includes(name) ? undefined : `the options for TLS are ${OBEYED.join(", ")}`
    }
}

/**
 * Stores a certificate or key in the addon, so that a URL can refer to it by a name.
 * @param {string} field
 * @param {unknown} value text, bytes, or an array of those
 * @returns {string | undefined} the name that stands for the text in a URL
 */
function pem (field, value) {
    if (!value)
        return undefined
    const parts = [ value ].flat().map((part) => ArrayBuffer.isView(part) ? Buffer.from(part.buffer, part.byteOffset, part.byteLength).toString() : part)
    const joined = parts.every((part) => typeof part === "string") ? parts.join("\n") : ""
    if (!joined.includes("-----BEGIN"))
        throw refusal(field, "expected the content of a PEM file, as a string or a Buffer")
    return native.registerPem(joined)
}

/**
 * @param {string} field what the client calls `options`
 * @param {unknown} options
 * @param {Address} address
 * @returns {import("./fields.js").Parameters} none if TLS is off
 */
function tlsParameters (field, options, address) {
    if (!options)
        return {}
    if (options === true || options === "true")
        return { tls: "true" }
    if (!isObject(options))
        throw refusal(field, "expected a boolean, or options of tls.connect()")
    const verifies = options.rejectUnauthorized !== false
    for (const [ name, value ] of Object.entries(options)) {
        const advice = isSet(value) ? objection(name, value, address, verifies) : undefined
        if (advice !== undefined)
            throw refusal(`${field}.${name}`, advice)
    }
    if (!options.cert !== !options.key || [ options.key ].flat().length > 1)
        throw refusal(field, "give one cert with its key, or neither")
    return {
        tls: verifies ? "true" : "insecure",
        servername: options.servername === address.host ? undefined : text(`${field}.servername`, options.servername),
        ca: pem(`${field}.ca`, options.ca),
        crt: pem(`${field}.cert`, options.cert),
        key: pem(`${field}.key`, options.key)
    }
}

module.exports = { tlsParameters }
