// The error of a refused login or certificate names what helps, and nothing that does not.
import assert from "node:assert/strict"
import { once } from "node:events"
import { readFileSync, writeFileSync } from "node:fs"
import { createServer } from "node:net"
import { join } from "node:path"
import { test } from "node:test"
import { LockManager } from "ipc-mutex"
import { run } from "../cli/programs.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { mysql, postgres, redis, tlsFiles } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"

/** "opened", or the code and the message of the error. */
async function outcome (url) {
    const locks = new LockManager(url)
    return locks.open().then(() => "opened", ({ code, message }) => `${code} ${message}`).finally(() => locks.close())
}

test("PostgreSQL: a login that works only without TLS is told sslmode=disable", async (t) => {
    const server = await postgres(t, { tls: true, password: "right", database: "shop" }), rules = join(server.data, "pg_hba.conf")
    const at = (password, query = "") => `postgres+advisory://${server.user}:${password}@${server.host}:${server.port}/shop?connect_timeout=60${query}`
    assert.match(await outcome(at("wrong")), /^ERR_AUTH .*refuses access$/)
    writeFileSync(rules, readFileSync(rules, "utf8").replace("hostssl", "hostnossl"))
    await server.admin.query("SELECT pg_reload_conf()")
    await waitFor(async () => await outcome(at("right", "&sslmode=disable")) === "opened")
    assert.match(await outcome(at("right")), /^ERR_AUTH .*write sslmode=disable$/)
    assert.match(await outcome(at("right", "&sslmode=no-verify")), /^ERR_AUTH .*refuses access$/)
})

test("PostgreSQL: channel_binding=require names all that it needs", async (t) => {
    const { user, host, port } = await postgres(t, { tls: true, password: "right", auth: "md5" })
    assert.match(await outcome(`postgres+advisory://${user}:right@${host}:${port}/postgres?connect_timeout=60&channel_binding=require&sslmode=no-verify`),
        /^ERR_AUTH .*ipc-mutex needs SCRAM over TLS, and a certificate signed by RSA without PSS/)
})

test("MySQL: a refused certificate is told the modes for one that the server has generated", async (t) => {
    const server = await mysql(t, { tls: "wrong-name" }), at = (parameters) => outcome(server.url("", { connect_timeout: 60, ...parameters }))
    assert.match(await at({ tls: "true", ca: undefined }), /^ERR_TLS .*tls=verify-ca .* on MySQL, and tls=insecure on MariaDB/)
    assert.equal(await at({ tls: "insecure", ca: undefined }), "opened")
    assert.match(await at({ tls: "true" }), /^ERR_TLS .*another host name; .* needs tls=verify-ca$/)
    assert.equal(await at({ tls: "verify-ca" }), "opened")
})

test("MariaDB: a login by ed25519 is refused in one line, without a panic", async (t) => {
    const packet = (number, text) => Buffer.concat([ Buffer.from([ text.length, 0, 0, number ]), Buffer.from(text, "latin1") ])
    const greeting = `\x0a10.11.0-MariaDB\0\x01\0\0\0abcdefgh\0\xff\xf7\x2d\x02\0\xff\x81\x15${"\0".repeat(10)}ijklmnopqrst\0mysql_native_password\0`
    const server = createServer((socket) => {
        socket.on("error", () => {}).once("data", () => socket.write(packet(2, `\xfeclient_ed25519\0${"n".repeat(32)}`)))
        socket.write(packet(0, greeting))
    })
    await once(server.listen(0, "127.0.0.1"), "listening")
    t.after(() => server.close())
    const { stderr } = await run(t, "ipc-mutex", [ "status", `mysql://app:secret@127.0.0.1:${server.address().port}/app?connect_timeout=60` ])
    assert.match(stderr, /^ipc-mutex: MySQL at \S+ wants an unsupported login[^\n]*\n$/)
})

test("Redis: a job is told ACL rules for a missing permission, and not for a wrong password", async (t) => {
    const { admin, host, port } = await redis(t)
    await admin.command("ACL", "SETUSER", "app", "on", ">old", "~*", "&*", "+@all")
    const locks = new LockManager(`redis://app:old@${host}:${port}?connect_timeout=60`), refusal = () => locks.once("job", { every: 1000 }, assert.fail).then(() => "", String)
    t.after(() => locks.close())
    await locks.open()
    await admin.command("ACL", "SETUSER", "app", "-eval", "-evalsha")
    assert.match(await refusal(), /jobs need [^~]*\+eval/)
    await admin.command("ACL", "SETUSER", "app", "resetpass", ">new", "+@all")
    await admin.command("CLIENT", "KILL", "USER", "app")
    await waitFor(async () => /password refused/.test(await refusal()))
    assert.doesNotMatch(await refusal(), /\+eval/)
})

test("a certificate or key file may have 16 MiB, and be UTF-16 with a byte order mark", async (t) => {
    const server = await redis(t, { tls: true }), file = join(lockFolder(t), "file.pem"), { crt, key } = tlsFiles
    for (const name of [ "ca", "crt", "key" ]) {
        const pem = readFileSync(tlsFiles[name], "utf8")
        for (const [ content, expected ] of [
            [ pem.padEnd(2 ** 24, "#"), /^opened$/ ],
            [ pem.padEnd(2 ** 24 + 1, "#"), new RegExp(`^ERR_TLS .*\`${name}\`\\) is larger than 16 MiB$`) ],
            [ Buffer.from(`\ufeff${pem}`, "utf16le"), /^opened$/ ],
            [ Buffer.from(pem, "utf16le"), /^ERR_TLS .*UTF-16 without a byte order mark/ ],
            [ Buffer.from(`# Müller\n${pem}`, "latin1"), /^opened$/ ]
        ]) {
            writeFileSync(file, content)
            assert.match(await outcome(server.url("", { connect_timeout: 60, crt, key, [name]: file })), expected)
        }
    }
})
