//! Concurrent operations on records share a script call, in their order. An operation that the shared call has not performed makes a call of its own,
//! which connects, follows a new primary, and gives the server's error for that operation alone.

use super::batch::while_wanted;
use super::locks::Locks;
use super::record_script::{Access, NOT_PERFORMED, Outcome, Setting};
use super::scripts::main_key;
use crate::client::Reply;
use crate::client::fault::{Fault, Retry};
use crate::client::keyspace::{Keyspace, is_cross_slot};
use crate::client::link::Live;
use ipc_mutex_backend::{Batcher, Exchange, Part};
use ipc_mutex_core::error::{Error, Kind};
use ipc_mutex_core::reservation::Space;
use redis::Value;
use std::rc::{Rc, Weak};

/// The most operations in one call. The server does nothing else meanwhile. Each takes up to 6 arguments, and ElastiCache Serverless allows 3,999.
const MAX_OPERATIONS: usize = 128;
/// A call takes no further operation once its ids and bodies have so many bytes.
const MAX_BYTES: usize = 32 * 1024;

pub(super) struct RecordSharing {
    reservations: Rc<Batcher<Records>>,
    runs: Rc<Batcher<Records>>,
}

impl RecordSharing {
    pub fn new(locks: &Weak<Locks>) -> Self {
        let batcher = |space| {
            let locks = locks.clone();
            Batcher::new(Records { locks, space }, usize::MAX)
        };
        Self {
            reservations: batcher(Space::Reservation),
            runs: batcher(Space::Run),
        }
    }

    /// `None` if no shared call has performed the operation: then it has to call alone.
    pub async fn share(&self, locks: &Locks, space: Space, access: &Access) -> Result<Option<Outcome>, Fault> {
        let batcher = match space {
            _ if locks.client.cluster().is_some() => return Ok(None),
            Space::Reservation => &self.reservations,
            Space::Run => &self.runs,
        };
        let answer = batcher.submit(access.clone()).await;
        let lost = "a call for several records ended without an answer of Redis";
        answer.map_err(|_| Error::new(Kind::Server, lost))?
    }
}

/// Whether one call on this connection may name the records of several locks.
/// A server that may evict unguarded keys is asked before each new reservation, so those operations call alone.
pub(super) fn can_share(locks: &Locks, live: &Live) -> bool {
    locks.client.cluster().is_none() && live.keyspace.get() == Keyspace::Single && !live.is_in_danger()
}

struct Records {
    locks: Weak<Locks>,
    space: Space,
}

impl Records {
    /// Gives an outcome for each part, or none if the script has not run.
    async fn exchange(&self, locks: &Locks, parts: &mut [Part<Self>]) -> Result<Vec<Outcome>, Fault> {
        let (client, first) = (&locks.client, &parts[0].item.id);
        let key = main_key(first);
        let node = client.node_for(&key);
        let Some(live) = node.foreground.current() else {
            return Ok(Vec::new());
        };
        if !can_share(locks, &live) {
            node.foreground.probe(&live, first);
            return Ok(Vec::new());
        }
        let call = Setting::of(locks, &live, self.space).call(&Vec::from_iter(parts.iter().map(|part| &part.item)));
        let (sent, value) = while_wanted(parts, client.call_once(&node, &live, &key, call, client.deadline())).await?;
        let Value::ServerError(error) = value else {
            let reply = Reply {
                value,
                sent,
                node,
                live,
            };
            return Ok(Outcome::divide(reply, parts.len())?);
        };
        live.keyspace.update(|known| known.after(&error));
        let is_sharded = is_cross_slot(&error);
        let fault = node.foreground.refused(&live, error);
        // The server gives these refusals before it runs a script. Any other error may be a proxy's, after the script has run.
        match is_sharded || fault.error.kind == Kind::Auth || fault.retry != Retry::Never {
            true => Ok(Vec::new()),
            false => Err(fault),
        }
    }
}

impl Exchange for Records {
    type Item = Access;
    type Answer = Result<Option<Outcome>, Fault>;

    fn fitting<'a>(&self, waiting: impl Iterator<Item = &'a Access>) -> usize {
        let mut bytes = 0;
        let fits = |access: &&Access| {
            let has_room = bytes < MAX_BYTES;
            bytes += access.id.len() + access.body().map_or(0, str::len);
            has_room
        };
        waiting.take(MAX_OPERATIONS).take_while(fits).count()
    }

    async fn send(&self, mut parts: Vec<Part<Self>>) {
        let outcomes = match self.locks.upgrade() {
            // Boxed, so that a batch of one allocates little.
            Some(locks) if parts.len() > 1 => Box::pin(self.exchange(&locks, &mut parts)).await,
            Some(_) | None => Ok(Vec::new()),
        };
        match outcomes.map(Vec::into_iter) {
            Ok(mut outcomes) => {
                for part in parts {
                    part.answer(Ok(outcomes.next().filter(|outcome| outcome.value != NOT_PERFORMED)));
                }
            }
            Err(fault) => parts.into_iter().for_each(|part| part.answer(Err(fault.clone()))),
        }
    }
}
