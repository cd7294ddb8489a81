// .github/publish.sh and `npm publish`, with a registry on the loopback interface. Small files stand in for the binaries.
// time limit: 1500 s
// time limit of a test: 600 s
import assert from "node:assert/strict"
import { execFile } from "node:child_process"
import { once } from "node:events"
import { cpSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { createServer } from "node:http"
import { tmpdir } from "node:os"
import { delimiter, dirname, join } from "node:path"
import { text } from "node:stream/consumers"
import { test } from "node:test"
import { gunzipSync } from "node:zlib"
import { root } from "../../scripts/cargo.mjs"
import { binaryName, platforms } from "../../scripts/platforms.mjs"

const manifestText = readFileSync(join(root, "package.json"), "utf8"), { version } = JSON.parse(manifestText)
const BINARIES = platforms.map(({ id }) => `@ipc-mutex/${id}`)

/**
 * Keeps what is published, by name. Like npm's registry, it accepts a version once. It refuses the names in `refused`.
 * `scans` says how many reads of a name still answer 404 after its upload; a second upload leaves two.
 * `events` lists the uploads and the ends of scans.
 */
async function startRegistry (t) {
    const published = new Map(), refused = new Set(), scans = new Map(), events = []
    const server = createServer(async (request, response) => {
        const name = decodeURIComponent(request.url.slice(1)), body = await text(request)
        const answer = (status, value = {}) => response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(value))
        if (published.has(name) && scans.has(name)) {
            if (request.method === "PUT") {
                scans.set(name, 2)
                return answer(409)
            }
            const left = scans.get(name)
            scans.set(name, left - 1)
            if (left > 0)
                return answer(404)
            scans.delete(name)
            events.push(`scanned ${name}`)
        }
        if (request.method !== "PUT")
            return answer(published.has(name) ? 200 : 404, published.get(name))
        if (published.has(name) || refused.has(name))
            return answer(403)
        published.set(name, JSON.parse(body))
        events.push(`uploaded ${name}`)
        answer(201)
    })
    await once(server.listen(0, "127.0.0.1"), "listening")
    t.after(() => server.close())
    return { published, refused, scans, events, address: `//127.0.0.1:${server.address().port}/` }
}

/** A clone with the workflow's binaries. Its commands know no registry but a new one. */
async function startRelease (t) {
    const registry = await startRegistry(t), home = mkdtempSync(join(tmpdir(), "ipc-mutex-publish-")), clone = join(home, "clone")
    t.after(() => rmSync(home, { recursive: true }))
    const write = (file, content) => {
        mkdirSync(dirname(join(home, file)), { recursive: true })
        writeFileSync(join(home, file), content, { mode: 0o755 })
    }
    for (const part of [ "package.json", ".npmrc", "Cargo.toml", "LICENSE", "index.js", "lib", "bin", "scripts", ".github/publish.sh" ])
        cpSync(join(root, part), join(clone, part), { recursive: true })
    symlinkSync(join(root, "node_modules"), join(clone, "node_modules"), "junction")
    for (const { id } of platforms) {
        for (const file of [ "package.json", "README.md" ])
            cpSync(join(root, "npm", id, file), join(clone, "npm", id, file))
        write(`clone/addons/addon-${id}/${binaryName(id)}`, `the binary for ${id}.`)
    }
    // The real cargo would download the crates of every platform for the licence notices.
    const metadata = { packages: [ { id: "addon", name: "ipc-mutex", source: null } ], resolve: { nodes: [ { id: "addon", deps: [] } ] } }
    write("tools/cargo", `#!/bin/sh\necho '${JSON.stringify(metadata)}'\n`)
    write("tools/gh", "#!/bin/sh\n[ \"$1 $2 $3 $4 $5 $6\" = 'run download 42 --name tarballs --dir' ] && cp -R \"$HOME/artifact/.\" \"$7\"\n")
    write("tools/sleep", "#!/bin/sh\n")
    write(".npmrc", `${registry.address}:_authToken=test\nupdate-notifier=false\n`)
    const env = {
        PATH: join(home, "tools") + delimiter + process.env.PATH,
        HOME: home,
        npm_config_registry: `http:${registry.address}`,
        GITHUB_SERVER_URL: "https://git.example",
        GITHUB_REPOSITORY: "team/locks"
    }
    const run = (program, ...args) => new Promise((resolve) =>
        execFile(program, args, { cwd: clone, env }, (error, stdout, stderr) => resolve({ status: error?.code ?? 0, stderr })))
    return { ...registry, home, clone, run, write }
}

/** A release of two platform packages and the main one, which hold only their manifests. `publish()` runs the script on them. */
async function startSmallRelease (t) {
    const release = await startRelease(t), { home, run, write } = release
    mkdirSync(join(home, "small/platforms"), { recursive: true })
    for (const [ name, file ] of [ [ "@ipc-mutex/a", "platforms/a" ], [ "@ipc-mutex/b", "platforms/b" ], [ "ipc-mutex", "main" ] ]) {
        write("package/package.json", JSON.stringify({ name, version }))
        assert.equal((await run("tar", "-czf", join(home, `small/${file}.tgz`), "-C", home, "package")).status, 0)
    }
    return { ...release, publish: (...options) => run(".github/publish.sh", "--tarballs", join(home, "small"), ...options) }
}

test("a publication that broke off is finished by the next, and the main package comes last", async (t) => {
    const { published, refused, home, clone, run } = await startRelease(t)
    refused.add("@ipc-mutex/linux-arm64-gnu")
    const first = await run(".github/publish.sh")
    assert.equal(first.status, 1)
    assert.match(first.stderr, /@ipc-mutex\/linux-arm64-gnu@\S+ was not published/)
    assert.deepEqual([ ...published.keys() ], [ "@ipc-mutex/darwin-arm64", "@ipc-mutex/darwin-x64" ])
    assert.equal(readFileSync(join(clone, "package.json"), "utf8"), manifestText)
    assert.equal(readFileSync(join(clone, "index.js"), "utf8"), readFileSync(join(root, "index.js"), "utf8"))

    refused.clear()
    assert.equal((await run("node", "scripts/pack.mjs", "--release", join(home, "artifact"))).status, 0)
    rmSync(join(clone, "addons"), { recursive: true })
    const second = await run(".github/publish.sh", "--run", "42")
    assert.equal(second.status, 0, second.stderr)
    assert.deepEqual([ ...published.keys() ], [ ...[ ...BINARIES ].sort(), "ipc-mutex" ])

    for (const [ name, { access, versions, "dist-tags": tags } ] of published) {
        const { scripts, repository, bugs } = versions[version]
        assert.deepEqual([ access, scripts, tags ], [ "public", undefined, { [version.includes("-") ? "next" : "latest"]: version } ], name)
        assert.deepEqual([ repository.url, bugs.url ], [ "git+https://git.example/team/locks.git", "https://git.example/team/locks/issues" ], name)
    }
    assert.deepEqual(published.get("ipc-mutex").versions[version].optionalDependencies, Object.fromEntries(BINARIES.map((name) => [ name, version ])))
    for (const { id } of platforms) {
        const [ { data } ] = Object.values(published.get(`@ipc-mutex/${id}`)._attachments)
        assert.ok(gunzipSync(Buffer.from(data, "base64")).includes(`the binary for ${id}.`), id)
    }
})

test("a package that npm still scans counts as uploaded, and the main package waits for the scans of all others", async (t) => {
    const { refused, scans, events, publish } = await startSmallRelease(t)
    scans.set("@ipc-mutex/a", Infinity).set("@ipc-mutex/b", 1).set("ipc-mutex", 1)
    refused.add("@ipc-mutex/b")
    assert.equal((await publish()).status, 1)
    refused.clear()
    const { status, stderr } = await publish()
    assert.equal(status, 0, stderr)
    assert.match(stderr, /E409/)
    assert.deepEqual(events, [ "uploaded @ipc-mutex/a", "uploaded @ipc-mutex/b", "scanned @ipc-mutex/a", "scanned @ipc-mutex/b",
        "uploaded ipc-mutex", "scanned ipc-mutex" ])
})

test("a scan that ends just before the second upload does not fail the publication", async (t) => {
    const { published, scans, events, publish } = await startSmallRelease(t)
    for (const name of [ "@ipc-mutex/a", "@ipc-mutex/b", "ipc-mutex" ])
        published.set(name, { name, "dist-tags": { latest: version }, "versions": { [version]: { name, version } } })
    scans.set("ipc-mutex", 1)
    const { status, stderr } = await publish()
    assert.deepEqual([ status, events ], [ 0, [ "scanned ipc-mutex" ] ], stderr)
})

test("a scan that never ends fails the publication before the main package", async (t) => {
    const { home, write, publish } = await startSmallRelease(t)
    // This npm accepts each upload and finds no version. The real one would take a minute to start so many times.
    write("tools/npm", "#!/bin/sh\nif [ \"$1\" = publish ]; then basename \"$2\" >> \"$HOME/uploads\"; fi\n")
    const { status, stderr } = await publish()
    assert.equal(status, 1)
    assert.match(stderr, /@ipc-mutex\/a@\S+ cannot be installed after 45 minutes/)
    assert.equal(readFileSync(join(home, "uploads"), "utf8"), "a.tgz\nb.tgz\n")
})

test("a dry run uploads nothing and waits for no scan", async (t) => {
    const { events, publish } = await startSmallRelease(t)
    const { status, stderr } = await publish("--dry-run")
    assert.deepEqual([ status, events ], [ 0, [] ], stderr)
})

test("nothing is published while the binary of one platform is missing", async (t) => {
    const { published, clone, run } = await startRelease(t)
    renameSync(join(clone, "addons/addon-win32-x64-msvc"), join(clone, "addons/other"))
    const { status, stderr } = await run(".github/publish.sh")
    assert.deepEqual([ status, published.size ], [ 1, 0 ])
    assert.match(stderr, /ipc-mutex\.win32-x64-msvc\.node is missing/)
})

test("without esbuild, nothing is published, and a team's package has the sources", async (t) => {
    const { published, clone, run } = await startRelease(t)
    rmSync(join(clone, "node_modules"))
    const release = await run(".github/publish.sh")
    assert.deepEqual([ release.status, published.size ], [ 1, 0 ])
    assert.match(release.stderr, /esbuild is not installed; run: npm ci/)

    for (const { id } of platforms.slice(1))
        rmSync(join(clone, `addons/addon-${id}`), { recursive: true })
    mkdirSync(join(clone, "examples/shutdown"), { recursive: true })
    writeFileSync(join(clone, "examples/shutdown/shutdown.mjs"), "")
    const team = await run("node", "scripts/pack.mjs", "--team", "packed", "--name", "@acme/locks")
    assert.equal(team.status, 0, team.stderr)
    assert.match(team.stderr, /the package is not bundled/)
})

test("npm publish in a clone refuses and names the right way, and refuses without scripts and for a platform's folder too", async (t) => {
    const { published, run } = await startRelease(t)
    const publish = (...args) => run("npm", "publish", "--tag", "latest", ...args)
    assert.match((await publish()).stderr, /without a binary\. Push a tag, or run \.github\/publish\.sh/)
    assert.match((await publish("--ignore-scripts")).stderr, /EPRIVATE/)
    assert.match((await publish("./npm/darwin-x64")).stderr, /EPRIVATE/)
    assert.equal(published.size, 0)
})
