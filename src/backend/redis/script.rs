//! The scripts, how they are called, and the names of their keys.

use redis::Cmd;
use std::sync::LazyLock;

/// One script: the state that all of them share, then its own steps.
pub(super) struct Script {
    /// How many of a lock's keys it needs, the first ones.
    keys: usize,
    text: &'static str,
    /// The hexadecimal SHA-1 by which the server knows it.
    digest: String,
}

macro_rules! script {
    ($name:literal) => {
        script!(KEYS, "words.lua", "state.lua", "legacy.lua", "queue.lua", $name)
    };
    ($keys:expr, $($part:literal),+) => {
        LazyLock::new(|| Script::new($keys, concat!($(include_str!(concat!("lua/", $part)), "\n"),+)))
    };
}

// All that is ever run on the server. Once for all connections: a digest each is work.
pub(super) static ACQUIRE: LazyLock<Script> = script!("acquire.lua");
pub(super) static RELEASE: LazyLock<Script> = script!("release.lua");
pub(super) static RENEW: LazyLock<Script> = script!("renew.lua");
pub(super) static STEAL: LazyLock<Script> = script!("steal.lua");
pub(super) static QUERY: LazyLock<Script> = script!(KEYS, "words.lua", "state.lua", "query.lua");
pub(super) static EXPRESS_ACQUIRE: LazyLock<Script> = script!(3, "words.lua", "express_acquire.lua");
pub(super) static EXPRESS_RELEASE: LazyLock<Script> = script!(4, "express_release.lua");
pub(super) static EXPRESS_RENEW: LazyLock<Script> = script!(1, "express_renew.lua");

impl Script {
    fn new(keys: usize, text: &'static str) -> Self {
        let digest = redis::Script::new(text).get_hash().to_owned();
        Self { keys, text, digest }
    }

    /// A call for the lock `id`.
    pub fn call(&'static self, id: &str, arguments: Vec<String>) -> Call {
        let keys = keys(id, self.keys);
        Call {
            script: self,
            keys,
            arguments,
        }
    }
}

/// A call of one script for one lock.
pub(super) struct Call {
    script: &'static Script,
    keys: Vec<String>,
    arguments: Vec<String>,
}

impl Call {
    pub fn digest(&self) -> &'static str {
        &self.script.digest
    }

    /// By the script's digest, which is all that goes over the wire once the server knows it; or `whole`, with its text, which the server keeps
    /// from then on.
    pub fn command(&self, whole: bool) -> Cmd {
        let (name, script) = match whole {
            true => ("EVAL", self.script.text),
            false => ("EVALSHA", self.digest()),
        };
        let mut command = redis::cmd(name);
        command
            .arg(script)
            .arg(self.keys.len())
            .arg(&self.keys)
            .arg(&self.arguments);
        command
    }
}

/// What stands beside the main key, in the order of `words.lua`.
const BESIDE: [&str; 6] = ["queue", "token", "turns", "beats", "readers", "info"];
/// How many keys a lock has.
const KEYS: usize = 1 + BESIDE.len();

/// What the main key ends with.
const MAIN: &str = "/lock.IPC-Mutex-rpm";
/// What every key of a lock matches, as a pattern of SCAN.
pub(super) const EVERY_LOCK: &str = "*/lock.IPC-Mutex-rpm*";

/// The lock of which this is the main key or the queue: while anybody holds it or waits for it, one of them is there.
pub(super) fn lock_of(key: &str) -> Option<&str> {
    let main = match key.strip_suffix(":queue") {
        // Braces are ours, or the main key's own.
        Some(tag) if tag.ends_with('}') => tag.strip_prefix('{')?.strip_suffix('}')?,
        Some(tag) => tag,
        None => key,
    };
    main.strip_suffix(MAIN).filter(|id| !id.is_empty() && !id.contains('/'))
}

/// The main key of a lock and those beside it, `count` in all, in one slot of a Redis Cluster. That is decided by what stands between the first
/// braces of a key, else by all of it: the others have the main key in braces, or begin with it where it has braces of its own.
fn keys(id: &str, count: usize) -> Vec<String> {
    let main = format!("{id}{MAIN}");
    let tag = match main.split_once('{').and_then(|(_, rest)| rest.split_once('}')) {
        Some((inside, _)) if !inside.is_empty() => main.clone(),
        _ => format!("{{{main}}}"),
    };
    let mut keys = vec![main];
    keys.extend(BESIDE.iter().take(count - 1).map(|part| format!("{tag}:{part}")));
    keys
}

#[cfg(test)]
mod tests {
    use super::{keys, lock_of};

    #[test]
    fn an_id_with_braces_decides_the_slot_of_all_keys() {
        for (id, beside) in [
            ("foo", "{foo/lock.IPC-Mutex-rpm}:queue"),
            ("a{b}c", "a{b}c/lock.IPC-Mutex-rpm:queue"),
            ("{a}{b}", "{a}{b}/lock.IPC-Mutex-rpm:queue"),
            ("a{b", "{a{b/lock.IPC-Mutex-rpm}:queue"),
        ] {
            let main = format!("{id}/lock.IPC-Mutex-rpm");
            assert_eq!(lock_of(&main), Some(id));
            assert_eq!(lock_of(beside), Some(id));
            assert_eq!(keys(id, 2), [main, beside.to_owned()]);
        }
    }

    #[test]
    fn other_keys_name_no_lock() {
        for key in [
            "foo",
            "/lock.IPC-Mutex-rpm",
            "a/b/lock.IPC-Mutex-rpm",
            "{foo/lock.IPC-Mutex-rpm}:info",
            "queue",
            ":queue",
        ] {
            assert_eq!(lock_of(key), None, "{key}");
        }
    }
}
