//! Whether a connection leads to a single keyspace, so that one script call may have the keys of several locks.
//!
//! A proxy may look like one server, shard the keys, and send a script to the shard of its first key without a check. A shared call would then
//! take the other locks where no other process looks. So each connection has to pass a probe, which needs no permission beyond those of a lock:
//!
//! - One script writes a key, and scripts with other first keys must all find it.
//! - `INFO` must show the same `run_id` to the connection and to a script, unless the ACL denies it to both. That exposes a proxy which answers or
//!   refuses `INFO` by itself, even while it has a single shard.

use crate::options::Options;
use ipc_mutex_backend::url::Server;
use ipc_mutex_core::clock;
use redis::{InfoDict, Pipeline, ServerError, Value};
use std::time::Duration;

/// Two equal shards pass for one server once in 2^32 probes.
const READERS: usize = 32;

/// Returns the server's `run_id`, or nothing if the user may not see it. The key expires if the connection is cut before [`DELETE`].
const WRITE: &str = "redis.call('SET', KEYS[1], '', 'PX', 10000)
local info = redis.pcall('INFO', 'server')
return type(info) == 'string' and string.match(info, 'run_id:(%w+)') or ''";
const READ: &str = "return redis.call('EXISTS', KEYS[2])";
const DELETE: &str = "return redis.call('DEL', KEYS[1])";

/// What is known of one connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keyspace {
    /// The next calls that could share send a probe.
    Unknown,
    Probing,
    /// A probe has passed, Sentinels have named the server, or a cluster checks the slots of each call.
    Single,
    /// No call is shared. Equal hash slots prove nothing, because a proxy may hash in its own way.
    Doubtful,
}

impl Keyspace {
    /// What a new connection to `server` knows.
    pub fn at_first(server: &Server, is_cluster: bool) -> Self {
        match is_cluster || Options::of(&server.options).sentinel.is_some() {
            true => Self::Single,
            false => Self::Unknown,
        }
    }

    /// Learns from the server's refusal of a shared call. A database of Redis Enterprise can get further shards while connections stay.
    pub fn after(self, refusal: &ServerError) -> Self {
        match refusal.details().is_some_and(|details| details.contains("same slot")) {
            true => Self::Doubtful,
            false => self,
        }
    }
}

/// The answers to one probe so far.
#[derive(Default)]
pub struct Probe {
    is_beside_lock: bool,
    answers: Vec<Value>,
}

impl Probe {
    /// Begins a probe, and gives its commands. With an `id`, the keys begin like those of that lock: an ACL may confine the user to a prefix.
    pub fn begin(id: Option<&str>) -> (Self, Pipeline) {
        // A hash tag would lead all keys to one shard.
        let stem = id.unwrap_or_default().replace('{', "");
        let key = || {
            let random = || clock::part_of(Duration::from_secs(4)).as_nanos();
            format!("{stem}/lock.IPC-Mutex-rpm:probe:{:x}{:x}", random(), random())
        };
        let (written, mut commands) = (key(), redis::pipe());
        commands.cmd("INFO").arg("server");
        commands.cmd("EVAL").arg((WRITE, 1, &written));
        for _ in 0..READERS {
            commands.cmd("EVAL").arg((READ, 2, key(), &written));
        }
        commands.cmd("EVAL").arg((DELETE, 1, &written));
        let probe = Self {
            is_beside_lock: id.is_some(),
            answers: Vec::new(),
        };
        (probe, commands)
    }

    /// Takes the next answer. Gives [`Keyspace::Probing`] until the last.
    pub fn answered(&mut self, answer: Value) -> Keyspace {
        self.answers.push(answer);
        let (info, written, found) = match &self.answers[..] {
            [info, written, found @ .., _deleted] if found.len() == READERS => (info, written, found),
            _ => return Keyspace::Probing,
        };
        match written {
            Value::ServerError(error) if error.code() == "NOPERM" && self.is_beside_lock => Keyspace::Doubtful,
            // The server may lack memory at this moment, or allow the keys of another probe.
            Value::ServerError(_) => Keyspace::Unknown,
            Value::BulkString(inside)
                if is_same_server(info, inside) && found.iter().all(|found| *found == Value::Int(1)) =>
            {
                Keyspace::Single
            }
            _ => Keyspace::Doubtful,
        }
    }
}

/// Compares the connection's answer to `INFO` with the `run_id` that a script has seen.
fn is_same_server(info: &Value, inside: &[u8]) -> bool {
    if let Value::ServerError(error) = info {
        return error.code() == "NOPERM" && inside.is_empty();
    }
    let fields = redis::from_redis_value_ref::<InfoDict>(info).ok();
    let run_id = fields.and_then(|fields| fields.get::<String>("run_id"));
    run_id.is_some_and(|run_id| run_id.as_bytes() == inside)
}
