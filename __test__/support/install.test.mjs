import test from "node:test"
import assert from "node:assert/strict"
import { execFile, execFileSync } from "node:child_process"
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { consulSources } from "./apt.mjs"
import { ensureServers } from "./install.mjs"
import { watchLeaks } from "./leaks.mjs"
import { closedPorts } from "./servers/consul.mjs"

watchLeaks()

const script = fileURLToPath(new URL("./install.mjs", import.meta.url))
const root = process.getuid() === 0
const asRoot = { skip: !root && "needs root" }

/** Runs the script where the only program is the given apt-get (text of a shell script). `system` is JavaScript that runs first. */
function run (t, names, { apt, env, system = "" } = {}) {
    const folder = mkdtempSync(join(tmpdir(), "imt-install-"))
    t.after(() => rmSync(folder, { recursive: true }))
    const start = () => new Promise((resolve) => {
        const only = { PATH: folder, FOLDER: folder, IPC_MUTEX_TEST_CACHE: join(folder, "cache"), ...env }
        execFile(process.execPath, [ "--require", "./system.cjs", script, ...names ], { cwd: folder, env: only },
            (error, stdout, stderr) => resolve({ code: error?.code ?? 0, stdout, stderr }))
    })
    writeFileSync(join(folder, "system.cjs"), system)
    if (apt !== undefined)
        writeFileSync(join(folder, "apt-get"), `#!/bin/sh\n${apt}\n`, { mode: 0o755 })
    const log = () => existsSync(join(folder, "log")) ? readFileSync(join(folder, "log"), "utf8").trim().split("\n") : []
    return { folder, start, log }
}

const WITHOUT_ROOT = "process.getuid = () => 1000"
const platform = (name) => `Object.defineProperty(process, "platform", { value: "${name}" })`

test("all programs are found or installed, and answer to their names", async () => {
    const paths = await ensureServers([ "redis", "postgres", "etcd", "consul", "pgbouncer" ])
    for (const program of [ "initdb", "etcdctl" ])
        assert.ok(program in paths, program)
    const version = (path, ...args) => new Promise((resolve) => execFile(path, args, (error, stdout) => resolve(stdout)))
    assert.match(await version(paths.redis, "--version"), /Redis|Valkey/)
    assert.match(await version(paths.postgres, "--version"), /^postgres \(PostgreSQL\)/)
    assert.match(await version(paths.etcd, "--version"), /^etcd Version/)
    assert.match(await version(paths.consul, "version"), /^Consul v\d/)
    assert.match(await version(paths.pgbouncer, "--version"), /^PgBouncer/)
})

test("what is missing is named by the one command that installs it, and nothing is done, when installing is off", async (t) => {
    const { start, folder, log } = run(t, [ "redis", "etcd", "consul" ], { apt: "echo called >> $FOLDER/log", env: { IPC_MUTEX_TEST_INSTALL: "never" } })
    const { code, stderr } = await start()
    assert.equal(code, 1)
    assert.match(stderr, /^redis is missing \(IPC_MUTEX_TEST_INSTALL=never\).*\n.*apt-get install .* redis-server redis-tools\netcd .*\n.* etcd-server /)
    assert.match(stderr, /\nconsul .*\n.*releases\.hashicorp\.com/)
    assert.deepEqual(log(), [])
    assert.equal(existsSync(join(folder, "cache")), false)
})

for (const [ name, hint ] of Object.entries({
    linux: /^redis is missing \(no apt-get here\).*\n +use this system's package manager/,
    darwin: /\n +brew install redis\n.*\n +brew install etcd\n/,
    win32: /\n +wsl --install/
}))
    test(`without a package tool, a missing server gets a hint for ${name}`, async (t) => {
        const { code, stderr } = await run(t, [ "redis", "etcd" ], { system: platform(name) }).start()
        assert.equal(code, 1)
        assert.match(stderr, hint)
    })

test("Homebrew is called only on request", async (t) => {
    for (const [ env, calls ] of [ [ {}, [] ], [ { IPC_MUTEX_TEST_INSTALL: "always" }, [ "install hashicorp/tap/consul" ] ] ]) {
        const { folder, start, log } = run(t, [ "consul" ], { system: platform("darwin"), env })
        writeFileSync(join(folder, "brew"), "#!/bin/sh\necho $@ >> $FOLDER/log; /bin/cp $0 $FOLDER/consul\n", { mode: 0o755 })
        assert.deepEqual([ (await start()).code, log() ], [ 1 - calls.length, calls ])
    }
})

test("without root, packages are unpacked once for two processes, and their programs get their libraries", async (t) => {
    const { folder, start, log } = run(t, [ "redis" ], { system: WITHOUT_ROOT, apt: "echo $1 $2 >> $FOLDER/log; : > cache/archives/redis.deb" })
    writeFileSync(join(folder, "dpkg-deb"), `#!/bin/sh
        PATH=/bin:/usr/bin
        mkdir -p $3/usr/bin $3/usr/lib/any-linux-gnu && : > $3/usr/lib/any-linux-gnu/library
        printf '#!/bin/sh\\nls "$LD_LIBRARY_PATH"; echo "$1"' > $3/usr/bin/redis-server && chmod 755 $3/usr/bin/redis-server`, { mode: 0o755 })
    const [ { stdout }, second ] = await Promise.all([ start(), start() ])
    assert.equal(second.stdout, stdout)
    assert.deepEqual(log(), [ "install --download-only" ])
    assert.equal(execFileSync(stdout.replace(/^redis +/, "").trim(), [ "two words" ], { encoding: "utf8" }), "library\ntwo words\n")
})

test("Consul comes from the last release of the system's own distribution that has it", () => {
    const uris = (...suites) => suites.map((suite) => `'http://${suite}/InRelease' file 0`).join("\n")
    const first = (...args) => consulSources(...args)[0].replace(/.*keyrings\/(\w+)\S+/, "$1")
    const debian = uris("other/debian/dists/trixie", "mirror/debian/dists/trixie", "mirror/debian/dists/trixie-updates")
    assert.equal(first("VERSION_CODENAME=trixie", debian), "debian http://mirror/debian bullseye main")
    assert.equal(first("VERSION_CODENAME=wilma\nUBUNTU_CODENAME=noble", uris("mint/dists/wilma", "mirror/ubuntu/dists/noble")),
        "ubuntu http://mirror/ubuntu jammy universe")
})

test("grpc_tls is closed on the versions of Consul that have it", () => {
    assert.deepEqual([ "1.8.7", "1.13.9", "1.14.0", "2.0.1" ].map((version) => closedPorts(`Consul v${version}\n`).grpc_tls), [ undefined, undefined, -1, -1 ])
})

test("root installs with fresh package lists, lets nothing be started, and does it once for two processes", asRoot, async (t) => {
    const before = existsSync("/usr/sbin/policy-rc.d")
    const { start, log } = run(t, [ "redis" ], { apt: `
        if [ -e /usr/sbin/policy-rc.d ]; then policy=yes; else policy=no; fi
        echo "$1 $policy" >> $FOLDER/log
        case "$1" in
            update) : > $FOLDER/lists ;;
            install)
                [ -e $FOLDER/lists ] || exit 100
                printf '#!/bin/sh\\n' > $FOLDER/redis-server
                PATH=/bin:/usr/bin chmod 755 $FOLDER/redis-server ;;
        esac` })
    const results = await Promise.all([ start(), start() ])
    assert.deepEqual(results.map(({ code, stderr }) => [ code, stderr ]), [ [ 0, "" ], [ 0, "" ] ])
    assert.match(results[0].stdout, /^redis {6}\S+\/redis-server\n$/)
    assert.deepEqual(log(), [ "install yes", "update yes", "install yes" ])
    assert.equal(existsSync("/usr/sbin/policy-rc.d"), before)
})

test("a download that fails is reported in apt-get's own words, with another command, and the next server is tried", async (t) => {
    const { code, stderr } = await run(t, [ "etcd", "consul" ], { system: WITHOUT_ROOT, apt: "echo no network >&2; exit 100" }).start()
    assert.equal(code, 1)
    assert.match(stderr, /^etcd is missing \(no network\).*\n.*sudo apt-get install .* etcd-server etcd-client\nconsul is missing \(no network\)/)
    assert.doesNotMatch(stderr, /install\.mjs/)
})

test("programs in IPC_MUTEX_TEST_PATH come before all others", async (t) => {
    const preferred = mkdtempSync(join(tmpdir(), "imt-preferred-"))
    t.after(() => rmSync(preferred, { recursive: true }))
    const programs = [ "valkey-server", "postgres", "initdb" ].map((name) => join(preferred, name))
    for (const path of programs)
        writeFileSync(path, "#!/bin/sh\n", { mode: 0o755 })
    const { start } = run(t, [ "redis", "postgres" ], { env: { PATH: process.env.PATH, IPC_MUTEX_TEST_PATH: preferred } })
    const { code, stdout } = await start()
    assert.equal(code, 0)
    assert.deepEqual(stdout.match(/\/\S+/g), programs)
})

test("a server that is too old for the tests counts as missing, and the hint leads to a newer one", async (t) => {
    const { folder, start, log } = run(t, [ "redis", "etcd" ], { apt: "echo called >> $FOLDER/log" })
    const versions = (redis, etcd) => Object.entries({ "redis-server": `Redis server v=${redis}`, etcd: `etcd Version: ${etcd}`, etcdctl: "" })
        .forEach(([ program, answer ]) => writeFileSync(join(folder, program), `#!/bin/sh\necho ${answer}\n`, { mode: 0o755 }))
    versions("6.0.16", "3.3.25")
    assert.match((await start()).stderr, /^redis is missing \(6.0 is older than 6.2\).*\n.*conda-forge redis-server .*\netcd is missing \(3.3 is older than 3.4\)/)
    versions("7.0.15", "3.4.23")
    assert.deepEqual([ (await start()).code, log() ], [ 0, [] ])
})

test("a server from conda-forge needs micromamba", async (t) => {
    const { code, stderr } = await run(t, [ "kubernetes" ]).start()
    assert.equal(code, 1)
    assert.match(stderr, /^kubernetes is missing \(no micromamba here\).*\n.*install\.mjs kubernetes +# with micromamba in the path/)
})

test("micromamba installs once for two processes, and an interrupted installation does not count", async (t) => {
    const { folder, start, log } = run(t, [ "kubernetes" ])
    const micromamba = (end) => writeFileSync(join(folder, "micromamba"),
        `#!/bin/sh\nPATH=/bin:/usr/bin\nmkdir -p $3/bin && cp $0 $3/bin/kube-apiserver\n${end}\n`, { mode: 0o755 })
    micromamba("echo disk full >&2; exit 1")
    assert.match((await start()).stderr, /disk full/)
    micromamba("echo $1 >> $FOLDER/log")
    for (const { stdout } of await Promise.all([ start(), start() ]))
        assert.match(stdout, /^kube-apiserver \S+\/bin\/kube-apiserver\n$/)
    assert.deepEqual(log(), [ "create" ])
})
