// Broken variants of the product, each of which a torture must catch: a change of text, the torture that is run on it, and what that must say.
// What is broken in the addon is switched on by the environment in one patched build, since a build takes minutes.

/** The environment's variable that chooses among the faults of the patched addon. */
export const SWITCH = "IPC_MUTEX_BROKEN"

/** No fault has this in its name. */
const CALM = "none"

const broken = (name) => `ipc_mutex_core::broken("${name}")`
const OVERLAP = /was granted while/, IDLE = /was held by nobody/

/** Faults of the JavaScript layer: file and changes. */
const JAVASCRIPT = [
    {
        name: "no fence", file: "lib/core/hold.js", changes: [ [ "this.token   = token\n", "this.token   = token === undefined ? undefined : 1n\n" ] ],
        target: "spm", only: CALM, minutes: 0.1, says: /was granted with token 1 after/
    },
    {
        name: "lost wake-up", file: "lib/models/server/rpm.js",
        changes: [ [ "granted (token) {\n", "granted (token) {\n        if (Math.random() < 0.05)\n            return\n" ] ],
        target: "redis", only: CALM, minutes: 0.5, says: IDLE
    },
    {
        name: "lost wake-up between threads", file: "lib/models/process/spm.js",
        changes: [ [ "port.onLocalGrant(grant)", "port.onLocalGrant((...told) => Math.random() < 0.1 ? undefined : grant(...told))" ] ],
        target: "spm", only: CALM, minutes: 0.5, says: IDLE
    },
    {
        name: "close without withdrawal", file: "lib/models/server/rpm.js",
        changes: [ [ "await port.call((number) => native.remoteClose(port.attach(), number, this.mutex))", "await undefined" ] ],
        target: "redis", only: CALM, minutes: 0.5, says: IDLE
    },
    {
        name: "the clock of the lease is not asked", file: "lib/models/server/rpm.js",
        changes: [ [ "if (native.remoteBelieved(port.attach(), hold.key))", "if (true)" ] ],
        target: "redis", only: "a client stands still", minutes: 0.75, says: OVERLAP
    },
    {
        name: "a worker that was cut off does not know", file: "lib/models/machine/machine.js",
        changes: [ [ "    refused.set(place, why)\n", "    return\n" ] ],
        target: "mpm", only: "workers alone", minutes: 3, says: OVERLAP
    },
    {
        name: "a late release ends the next reservation", file: "lib/reservations/rules.js",
        changes: [ [ "state?.token === own.token;", "state !== undefined;" ] ],
        target: "lpm", only: CALM, minutes: 0.25, says: /reservation .* had two owners/
    },
    {
        name: "a reservation outlasts its length", file: "lib/reservations/record.js",
        changes: [ [ "end = writtenAt + ms + resolution", "end = writtenAt + 2 * ms + resolution" ] ],
        target: "lpm", only: CALM, minutes: 0.25, says: /reservation .* was blocked by/
    }
]

/** Where `release.lua` checks the owner. */
const OWNER_CHECK = "and holder == owner then\n        call('DEL', MAIN)"

/** Faults of the addon. `script` is what a change is to find when it runs. */
const RUST = [
    {
        name: "no renewal", file: "crates/runtime/src/renew.rs",
        changes: [ [ "if self.under_way.len() >= AT_ONCE", `if ${broken("no renewal")} || self.under_way.len() >= AT_ONCE` ] ],
        target: "redis", only: CALM, minutes: 0.5, says: /lost while nothing was wrong/
    },
    {
        // It shows where a hold outlasts its last renewal, so holds are long.
        name: "lease dated from the answer", file: "crates/backend/src/request.rs",
        changes: [ [ "        self.limit.confirm(span,",
            `        let sent = if ${broken("lease dated from the answer")} { ipc_mutex_core::clock::now() } else { sent };
        self.limit.confirm(span,` ] ],
        target: "redis", only: "and then loses requests", long: 0.5, minutes: 1, says: OVERLAP
    },
    {
        name: "release without owner check", file: "crates/redis/src/client/script.rs",
        script: [ "crates/redis/src/mutex/lua/leave.lua", OWNER_CHECK ],
        changes: [ [ "        let digest =", `        let text: &'static str = if ${broken("release without owner check")} {
            text.replace(${JSON.stringify(OWNER_CHECK)}, ${JSON.stringify(OWNER_CHECK.replace("and holder == owner ", ""))}).leak()
        } else {
            text
        };
        let digest =` ] ],
        target: "redis", only: CALM, minutes: 0.25, says: OVERLAP
    }
]

/** Mistakes that a table in shared memory invites. Its own tests, in which processes die at every step, must catch them. */
const TABLE = [
    [ "release by the word does not look again", "words.rs", "if self.memory.exchange(lock + PLACE_WORD, handle.0, 0)",
        (is, old) => `if !${is} && ${old.slice(3)}` ],
    [ "an uncommitted grant is believed", "member.rs", "table.memory.roll_back()", (is, old) => `(if ${is} { Ok(()) } else { ${old} })` ],
    [ "the successor is not woken", "table.rs", "news.push(slot);", (is, old) => `if !${is} { ${old} }` ]
].map(([ name, file, old, changed ]) => ({
    name, file: `crates/local/src/shared_table/${file}`, changes: [ [ old, changed(broken(name), old) ] ],
    target: "shared_table", isTest: true, says: /^test .* FAILED$/
}))

/** What chooses, in the patched addon alone. */
export const CHOICE = [ "crates/core/src/lib.rs", `
pub fn broken(name: &str) -> bool {
    static CHOSEN: std::sync::OnceLock<String> = std::sync::OnceLock::new();
    CHOSEN.get_or_init(|| std::env::var("${SWITCH}").unwrap_or_default()) == name
}
` ]

export const variants = [ ...JAVASCRIPT.map((each) => ({ ...each, rust: false })), ...[ ...RUST, ...TABLE ].map((each) => ({ ...each, rust: true })) ]
