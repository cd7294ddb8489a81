// A file that a connection needs cannot be opened, because the process has no descriptor left at that moment.
import assert from "node:assert/strict"
import { execFile } from "node:child_process"
import { once } from "node:events"
import { copyFileSync, writeFileSync } from "node:fs"
import { createServer } from "node:net"
import { join } from "node:path"
import { after, before, describe, test } from "node:test"
import { promisify } from "node:util"
import { main } from "../support/world.mjs"
import { sharedLibrary } from "../support/compile.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { onLinux } from "../support/systems.mjs"

/** Only the file SCARCE meets the shortage, so that no socket fails first. */
const NO_DESCRIPTOR = `#include <errno.h>
    #include <stdlib.h>
    #include <string.h>
    #include <sys/syscall.h>
    #include <unistd.h>
    int open64 (const char *path, int flags, int mode) {
        const int in_working_folder = -100;
        return strcmp(path, getenv("SCARCE")) ? syscall(SYS_openat, in_working_folder, path, flags, mode) : (errno = EMFILE, -1);
    }
    int open (const char *path, int flags, int mode) { return open64(path, flags, mode); }`

const PROGRAM = `new (require(${JSON.stringify(main)}).Mutex)(process.argv[1]).open()
    .catch((error) => console.log(JSON.stringify({ code: error.code, text: error.message + ": " + error.cause?.message })))`

describe("no descriptor is an outage", onLinux, () => {
    const folder = lockFolder(), file = (name) => join(folder, name)
    const server = createServer((socket) => socket.on("error", () => {}).resume())
    let environment

    before(async () => {
        await once(server.listen(0, "127.0.0.1"), "listening")
        const { port } = server.address()
        for (const name of [ "roots", "extra", "ca.crt" ])
            copyFileSync(new URL("../support/certs/ca.pem", import.meta.url), file(name))
        for (const name of [ "token", "namespace", "pgpass" ])
            writeFileSync(file(name), "word", { mode: 0o600 })
        writeFileSync(file("kubeconfig"), JSON.stringify({
            clusters: [ { name: "c", cluster: { "server": `https://127.0.0.1:${port}`, "certificate-authority": "ca.crt" } } ],
            users: [ { name: "u", user: { exec: { command: process.execPath, args: [ "--version" ], provideClusterInfo: true } } } ],
            contexts: [ { name: "x", context: { cluster: "c", user: "u" } } ]
        }))
        environment = {
            IPC_MUTEX_NATIVE: process.env.IPC_MUTEX_NATIVE, LD_PRELOAD: sharedLibrary(folder, "scarce.so", NO_DESCRIPTOR),
            SSL_CERT_FILE: file("roots"), NODE_EXTRA_CA_CERTS: file("extra"), PGPASSFILE: file("pgpass"),
            KUBECONFIG: file("kubeconfig"), KUBERNETES_SERVICE_HOST: "127.0.0.1", KUBERNETES_SERVICE_PORT: String(port)
        }
    })
    after(() => server.close())

    const pod = `rpm+kubernetes:///job?service_account=${encodeURIComponent(folder)}`, context = "rpm+kubernetes:///job?context=x"
    const CASES = [
        ...[ "rpm+redis://HOST/job?tls=true", "rpm+pgsql://app:pw@HOST/db/job?tls=true", "rpm+mysql://app@HOST/db/job?tls=true", "rpm+consul://HOST/job?tls=true",
            "rpm+etcd://HOST/job?tls=true", "rpm+mongodb://HOST/db/job?tls=true" ].map((url) => [ `the system's roots, on ${url.split(":")[0]}`, url, file("roots") ]),
        [ "NODE_EXTRA_CA_CERTS", "rpm+redis://HOST/job?tls=true", file("extra") ],
        [ "PostgreSQL's password file", "rpm+pgsql://app@HOST/db/job", file("pgpass") ],
        [ "the name of PostgreSQL's default user", "rpm+pgsql://HOST/db/job", "/" ],
        [ "a pod's namespace", pod, file("namespace") ],
        [ "a pod's token", pod, file("token") ],
        [ "a kubeconfig", context, file("kubeconfig") ],
        [ "the CA that an exec plugin is told", context, file("ca.crt") ],
        [ "the input of an exec plugin", context, "/dev/null" ]
    ]
    for (const [ what, pattern, SCARCE ] of CASES)
        test(`for ${what}`, async () => {
            const url = pattern.replace("HOST", `127.0.0.1:${server.address().port}`)
            const { stdout } = await promisify(execFile)(process.execPath, [ "-e", PROGRAM, url ], { env: { ...environment, SCARCE } })
            const { code, text } = JSON.parse(stdout)
            assert.equal(code, "ERR_CONNECT", text)
            assert.match(text, /Too many open files|No file descriptors/)
        })
})
