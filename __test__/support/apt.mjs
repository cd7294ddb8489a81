// The package tools of Debian and Ubuntu as the tests use them: root installs servers, and every user can unpack them into a cache.
// Call these functions inside `alone()`.
import { execFile } from "node:child_process"
import { existsSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { homedir } from "node:os"
import { join } from "node:path"
import { promisify } from "node:util"
import { alive } from "./processes.mjs"
import { waitFor } from "./waiting.mjs"

const run = (program, args, options) => promisify(execFile)(program, args, { maxBuffer: 1 << 26, ...options })
const POLICY = "/usr/sbin/policy-rc.d"
/** Five retries take half a minute, for each server. A run that can do without a server does not wait so long on a machine that is offline. */
const NETWORK = [ "-o", `Acquire::Retries=${process.env.IPC_MUTEX_TEST_REQUIRE === "all" ? 5 : 2}` ]

/**
 * The last release of each distribution that has Consul (1.8.7). `archive` has the release when the mirrors have dropped it.
 * `keys` sign it, and are part of the distribution's later releases too.
 */
const LAST_WITH_CONSUL = {
    debian: { release: "bullseye main", archive: "http://archive.debian.org/debian", keys: "/usr/share/keyrings/debian-archive-keyring.gpg" },
    ubuntu: { release: "jammy universe", archive: "http://old-releases.ubuntu.com/ubuntu", keys: "/usr/share/keyrings/ubuntu-archive-keyring.gpg" }
}

/** Where unpacked programs are kept: IPC_MUTEX_TEST_CACHE, or a folder in the user's cache. */
export function cacheFolder () {
    return process.env.IPC_MUTEX_TEST_CACHE || join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "ipc-mutex-test")
}

/** The folder with a script for each program of an unpacked server. The script runs the program with the unpacked libraries. */
export function launchers (server) {
    return join(cacheFolder(), server, "launchers")
}

/**
 * Installs packages. Needs root.
 * The system does not start what was installed (PostgreSQL's package makes an empty cluster of its own, which stays unused).
 */
export async function install (packages) {
    const options = [ "--yes", "--no-install-recommends", ...NETWORK, "-o", "DPkg::Lock::Timeout=300", "-o", "Dpkg::Use-Pty=0" ]
    const env = { ...process.env, DEBIAN_FRONTEND: "noninteractive" }
    const attempt = () => run("apt-get", [ "install", ...options, ...packages ], { env })
    // the one place where Debian asks whether a service may be started; an administrator's own answer stays
    const forbid = !existsSync(POLICY)
    if (forbid)
        writeFileSync(POLICY, "#!/bin/sh\n# temporary, of the tests of ipc-mutex\nexit 101\n", { mode: 0o755 })
    try {
        await attempt().catch(async () => {
            // lists that are missing or out of date are the usual reason; one broken source must not matter
            await run("apt-get", [ "update", ...NETWORK, "-o", "DPkg::Lock::Timeout=300" ], { env }).catch(() => {})
            await attempt()
        })
    }
    finally {
        if (forbid)
            rmSync(POLICY, { force: true })
    }
}

/** Puts packages, and those of their dependencies that the system lacks, into the cache's folder `server`. Needs no root. */
export async function unpack (server, packages) {
    await inScratchFolder(async (folder) => {
        const apt = privateApt(folder, { "Dir::State::lists": lists(cacheFolder()) })
        const download = () => apt("install", "--download-only", "--reinstall", "--yes", "--no-install-recommends", ...packages)
        await download().catch(async () => {
            // As in `install()`. But if the download fails again, a failed update is the better explanation.
            const failure = await apt("update").then(() => undefined, (error) => error)
            await download().catch((error) => Promise.reject(failure ?? error))
        })
        const top = await extract(join(folder, "cache/archives")), usr = join(top, "usr")
        mkdirSync(join(usr, "lib"), { recursive: true })
        if (existsSync(join(top, "lib")))
            await run("cp", [ "-a", join(top, "lib"), usr ])
        writeLaunchers(usr)
        // named only when it is whole, as another process may look for it at any time
        rmSync(join(cacheFolder(), server), { recursive: true, force: true })
        renameSync(usr, join(cacheFolder(), server))
    })
}

function writeLaunchers (usr) {
    const below = (folder) => existsSync(join(usr, folder)) ? readdirSync(join(usr, folder)).map((name) => `${folder}/${name}`) : []
    const libraries = below("lib").filter((path) => path.includes("-linux-")).map((path) => `$usr/${path}`).join(":")
    mkdirSync(join(usr, "launchers"))
    // PostgreSQL's programs come last, to replace the wrappers in bin/, which look for an installed server.
    for (const path of [ "bin", "sbin", ...below("lib/postgresql").map((version) => `${version}/bin`) ].flatMap(below))
        writeFileSync(join(usr, "launchers", path.split("/").at(-1)),
            `#!/bin/sh\nusr=\${0%/launchers/*}\nLD_LIBRARY_PATH="${libraries}" exec "$usr/${path}" "$@"\n`, { mode: 0o755 })
}

/** Puts the program `consul` into the cache folder. The download is verified with the distribution's keys. Needs no root. */
export async function unpackConsul () {
    const { stdout } = await run("apt-get", [ "--print-uris", "update" ])
    const [ first, second ] = consulSources(readFileSync("/etc/os-release", "utf8"), stdout)
    const from = (source) => unpackFrom(source, [ "consul" ], { "usr/bin/consul": join(cacheFolder(), "consul") })
    await from(first).catch((error) => from(second).catch(() => Promise.reject(error)))
}

/**
 * Takes single files from packages of another release, without their dependencies. Needs no root.
 *
 * @param {string} source a line of sources.list
 * @param {string[]} packages
 * @param {Record<string, string>} files their paths in the packages, each with its destination in the cache
 */
export async function unpackFrom (source, packages, files) {
    await inScratchFolder(async (folder) => {
        writeFileSync(join(folder, "sources.list"), `${source}\n`)
        const apt = privateApt(folder, {
            "Dir::Etc::sourcelist": join(folder, "sources.list"), "Dir::Etc::sourceparts": "/dev/null", "Dir::State::lists": lists(folder)
        })
        await apt("update")
        await apt("download", ...packages)
        const top = await extract(folder)
        for (const [ path, destination ] of Object.entries(files))
            renameSync(join(top, path), destination)
    })
}

/**
 * The package sources that may have Consul: the system's mirror, then the distribution's archive.
 *
 * @param {string} system the text of /etc/os-release
 * @param {string} uris the output of `apt-get --print-uris update`
 */
export function consulSources (system, uris) {
    const field = (name) => new RegExp(`^${name}="?(\\w+)`, "m").exec(system)?.[1]
    // Systems that derive from Ubuntu have this field too.
    const distribution = field("UBUNTU_CODENAME") ? "ubuntu" : "debian"
    const codename = field("UBUNTU_CODENAME") ?? field("VERSION_CODENAME")
    const { release, archive, keys } = LAST_WITH_CONSUL[distribution]
    // Other publishers use the same codenames, and some end their address as a mirror does. They do not have the suite of updates.
    const serving = (suite) => [ ...uris.matchAll(/^'(\S+)\/dists\/([\w-]+)\/(?:In)?Release'/gm) ].find((match) => match[2] === suite)?.[1]
    const mirror = serving(`${codename}-updates`) ?? serving(codename) ?? archive
    return [ mirror, archive ].map((uri) => `deb [signed-by=${keys}] ${uri} ${release}`)
}

/** Unpacks the packages that are in `folder`, and returns the top of their files. */
async function extract (folder) {
    for (const file of readdirSync(folder).filter((name) => name.endsWith(".deb")))
        await run("dpkg-deb", [ "-x", file, "unpacked" ], { cwd: folder })
    return join(folder, "unpacked")
}

/** The folder is in the cache, so that its files can be renamed to their place. */
async function inScratchFolder (action) {
    const folder = mkdtempSync(join(cacheFolder(), "apt."))
    try {
        await action(folder)
    }
    finally {
        rmSync(folder, { recursive: true, force: true })
    }
}

/** Makes a folder for package lists in `parent`. */
function lists (parent) {
    mkdirSync(join(parent, "lists/partial"), { recursive: true })
    return join(parent, "lists")
}

/** Returns a function that runs apt-get in `folder`. It reads the system's configuration and state, and changes neither. */
function privateApt (folder, settings) {
    mkdirSync(join(folder, "cache/archives/partial"), { recursive: true })
    // The system's hooks are for the system's lists. Only a file can clear them.
    writeFileSync(join(folder, "apt.conf"), [ "Pre-Invoke", "Post-Invoke", "Post-Invoke-Success" ].map((hook) => `#clear APT::Update::${hook};\n`).join(""))
    const values = {
        "Dir::Cache": join(folder, "cache"), "Dir::State::extended_states": join(folder, "states"), "Debug::NoLocking": "true",
        // root's own downloads may not be readable for apt's user, in a folder that only root can enter
        "APT::Sandbox::User": "root",
        "Acquire::IndexTargets::deb::DEP-11::DefaultEnabled": "false", "Acquire::Languages": "none", "APT::Update::Error-Mode": "any", ...settings
    }
    const options = [ "-c", join(folder, "apt.conf"), ...NETWORK, ...Object.entries(values).flatMap(([ name, value ]) => [ "-o", `${name}=${value}` ]) ]
    return (...args) => run("apt-get", [ ...args, ...options ], { cwd: folder })
}

/** Runs `action` while no other test process is in here. */
export async function alone (action) {
    const folder = cacheFolder()
    mkdirSync(folder, { recursive: true })
    const lock = join(folder, "installing")
    await waitFor(() => take(lock), { timeout: 600_000, every: 200, what: `${lock}, which another test process holds,` })
    try {
        return await action()
    }
    finally {
        rmSync(lock, { force: true })
    }
}

function take (lock) {
    try {
        writeFileSync(lock, String(process.pid), { flag: "wx" })
        return true
    }
    catch (error) {
        if (error.code !== "EEXIST")
            throw error
    }
    const owner = Number(readFileSync(lock, "utf8"))
    if (owner > 0 && !alive(owner))
        rmSync(lock, { force: true })
    return false
}
