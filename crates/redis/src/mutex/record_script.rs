//! The script for operations on records (`lua/records.lua`): its keys and arguments, and how its answer is divided.

use super::locks::Locks;
use super::scripts::{Layout, high_water, write_key};
use crate::client::Reply;
use crate::client::link::Live;
use crate::client::node::Node;
use crate::client::script::{Call, Script, Words};
use crate::client::slot::SLOTS;
use ipc_mutex_core::error::Result;
use ipc_mutex_core::reservation::{Space, Swap};
use redis::{Cmd, Value};
use std::rc::Rc;
use std::sync::{Arc, LazyLock};

/// Milliseconds that are added to a key's expiry.
/// Redis counts the expiry from a moment before the record's `written_at`, so the key would otherwise expire too early.
pub(super) const AFTERLIFE: u64 = 1000;
/// The answer to an operation that has left its record alone. For a lone operation, it means that the ledger has no room.
pub(super) const NOT_PERFORMED: Value = Value::Int(0);
/// So many shared reads count as one caller towards a connection's limit. Otherwise thousands of polls would keep other calls waiting for round trips.
const READS_PER_CALLER: usize = 16;

static PLAIN: LazyLock<Script> = LazyLock::new(|| {
    Script::new(concat!(
        include_str!("lua/words.lua"),
        include_str!("lua/reservation.lua"),
        include_str!("lua/records.lua")
    ))
});
static WITH_LEDGER: LazyLock<Script> = LazyLock::new(|| {
    Script::new(concat!(
        include_str!("lua/ledger.lua"),
        include_str!("lua/words.lua"),
        include_str!("lua/reservation.lua"),
        include_str!("lua/ledger_reservation.lua"),
        include_str!("lua/records.lua")
    ))
});

/// One operation on a record. Without a `swap`, it is a read.
#[derive(Clone)]
pub(super) struct Access {
    pub id: Arc<str>,
    pub swap: Option<Swap>,
}

impl Access {
    /// The body that it writes.
    pub fn body(&self) -> Option<&str> {
        self.swap.as_ref()?.body.as_deref()
    }

    fn letter(&self) -> char {
        match (&self.swap, self.body()) {
            (None, _) => 'r',
            (Some(_), None) => 'd',
            (Some(_), Some(_)) => 'w',
        }
    }
}

/// What all operations of a call have in common.
pub(super) struct Setting {
    pub space: Space,
    pub layout: Layout,
    /// Whether writes get an entry in the ledger.
    pub keeps_ledger: bool,
    /// How many bytes the ledger may take.
    pub room: Option<u64>,
}

impl Setting {
    /// Needs a connection, because its login may find that the server evicts.
    pub fn of(locks: &Locks, live: &Live, space: Space) -> Self {
        let (client, layout) = (&locks.client, locks.calls.layout());
        let has_ledger = match space {
            // A client that keeps no ledger still removes entries. A reservation that it ends would otherwise look evicted, perhaps for days.
            Space::Reservation => client.peer.ledger_access.exists(),
            // The records of runs have no expiry, and so are not evicted.
            Space::Run => false,
        };
        // A node of a cluster has a ledger for each of its slots.
        let share = |room: u64| match client.cluster() {
            Some(cluster) => room * cluster.nodes().len() as u64 / SLOTS as u64,
            None => room,
        };
        Self {
            space,
            layout: Layout { has_ledger, ..layout },
            keeps_ledger: layout.has_ledger,
            room: live.room.get().map(share),
        }
    }

    /// A call for at least one operation. Several need a connection that [can share](super::record_sharing::can_share).
    pub fn call(&self, accesses: &[&Access]) -> Call {
        let script: &'static Script = if self.layout.has_ledger { &WITH_LEDGER } else { &PLAIN };
        let mut call = script.call(|command| {
            self.write_keys(accesses, command);
            command.add(&[&String::from_iter(accesses.iter().map(|access| access.letter()))]);
            write_number(self.room, command);
            for swap in accesses.iter().filter_map(|access| access.swap.as_ref()) {
                self.write_swap(swap, command);
            }
        });
        let reads = accesses.iter().filter(|access| access.swap.is_none()).count();
        call.callers = (accesses.len() - reads + reads.div_ceil(READS_PER_CALLER)) as u32;
        call
    }

    fn write_keys(&self, accesses: &[&Access], command: &mut Cmd) {
        let first = &accesses[0].id;
        let common = [
            self.layout.is_cluster.then(|| high_water(first)),
            self.layout.ledger(first),
        ];
        let writes = accesses.iter().filter_map(|access| access.body()).count();
        command.arg(1 + accesses.len() + writes + common.iter().flatten().count());
        write_key(first, None, command);
        for access in accesses {
            write_key(&access.id, Some(self.space.name()), command);
            if access.body().is_some() {
                write_key(&access.id, Some("token"), command);
            }
        }
        common.iter().flatten().for_each(|key| command.add(&[key]));
    }

    fn write_swap(&self, swap: &Swap, command: &mut Cmd) {
        write_number(swap.expected_number(), command);
        let Some(body) = &swap.body else { return };
        let length = swap.life.filter(|_| self.keeps_ledger);
        // JSON may end in a space. `reservation.lua` says what it means.
        command.add(&[body, if length.is_some() { " " } else { "" }]);
        write_number(swap.life.map(|life| life + AFTERLIFE), command);
        write_number(length, command);
    }
}

/// An absent number is an empty word.
fn write_number(number: Option<u64>, command: &mut Cmd) {
    let mut digits = itoa::Buffer::new();
    command.add(&[number.map_or("", |number| digits.format(number))]);
}

/// The script's answer to one operation, and where it came from.
pub(super) struct Outcome {
    pub value: Value,
    /// The server's time in milliseconds.
    pub now: u64,
    pub node: Rc<Node>,
    pub live: Rc<Live>,
}

impl Outcome {
    /// Gives one outcome for each of the call's `count` operations.
    pub fn divide(Reply { value, node, live, .. }: Reply, count: usize) -> Result<Vec<Self>> {
        let mut values = match value {
            Value::Array(values) if values.len() == count + 1 => values.into_iter(),
            _ => return Err(node.peer.unexpected()),
        };
        let micros: u64 =
            redis::from_redis_value(values.next().unwrap_or_default()).map_err(|_| node.peer.unexpected())?;
        let outcome = |value| Self {
            value,
            now: micros / 1000,
            node: node.clone(),
            live: live.clone(),
        };
        Ok(values.map(outcome).collect())
    }
}
