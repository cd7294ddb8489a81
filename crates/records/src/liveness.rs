//! Finds the holders and waiters whose processes have died. The findings are kept per process, and shared by all locks.
//!
//! Each entry in a lock's record has a *ticket*, a number that its process keeps alive by listing it in a *heartbeat* record. If the heartbeat has expired,
//! this process *seals* it: it swaps in a heartbeat that declares the tickets dead. [`Peer`] decides when to read and when to seal.

use super::client::Client;
use super::format::{Entry, LockRecord, Turn};
use super::peer::Peer;
use super::server_clock::ServerTime;
use super::store::Space;
use futures_util::future::try_join_all;
use ipc_mutex_core::clock;
use ipc_mutex_core::error::Result;
use ipc_mutex_core::time::Moment;
use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// Which entries of a record are checked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// The entries ahead of this process's first waiter, going towards the holders and stopping at the first live waiter. That waiter checks the rest.
    Ahead,
    Everybody,
}

struct Watched {
    peer: RefCell<Peer>,
    /// Held while the peer's heartbeat is read or sealed. The checks of other locks wait and reuse the result, instead of sending the same read.
    turn: Mutex<()>,
}

pub struct Liveness {
    client: Client,
    pub own_id: RefCell<Arc<str>>,
    slack: Duration,
    peers: RefCell<HashMap<String, Rc<Watched>>>,
}

impl Liveness {
    pub fn new(client: Client, own_id: Arc<str>, slack: Duration) -> Self {
        Self {
            client,
            own_id: own_id.into(),
            slack,
            peers: RefCell::default(),
        }
    }

    pub fn is_dead(&self, entry: &Entry) -> bool {
        let peers = self.peers.borrow();
        peers
            .get(&entry.process)
            .is_some_and(|watched| watched.peer.borrow().is_dead(entry.ticket))
    }

    /// Whether the entry's process should have renewed it by now, as of the last [`Self::check`].
    pub fn is_overdue(&self, entry: &Entry, time: ServerTime) -> bool {
        self.peers.borrow().get(&entry.process).is_some_and(|watched| {
            let peer = watched.peer.borrow();
            peer.is_suspect(entry, time, clock::now()) && peer.is_overdue()
        })
    }

    /// Brings [`Self::is_dead`] up to date for a record that was read at `time`. Most calls send nothing to the server.
    pub async fn check(&self, record: &LockRecord, time: ServerTime, reach: Reach) -> Result<()> {
        let began = clock::now();
        for entry in record.present().filter(|entry| self.is_other(entry)) {
            self.watched(entry).peer.borrow_mut().sighted(entry, time, began);
        }
        loop {
            let due = self.due(record, time, reach, began);
            if due.is_empty() {
                return Ok(());
            }
            try_join_all(due.into_iter().map(|entry| self.inquire(entry, began))).await?;
        }
    }

    pub fn forget_outdated(&self) {
        let now = clock::now();
        self.peers
            .borrow_mut()
            .retain(|_, watched| Rc::strong_count(watched) > 1 || !watched.peer.borrow().is_outdated(now));
    }

    fn due<'a>(&self, record: &'a LockRecord, time: ServerTime, reach: Reach, now: Moment) -> Vec<&'a Entry> {
        let waiters = match reach {
            Reach::Ahead => record.place_of(&self.own_id.borrow()),
            Reach::Everybody => record.queue.len(),
        };
        let mut due = Vec::new();
        let entries = record.held.iter().chain(record.queue.range(..waiters));
        for entry in entries
            .rev()
            .filter(|entry| self.is_other(entry) && !self.is_dead(entry))
        {
            let watched = self.watched(entry);
            let peer = watched.peer.borrow();
            let is_suspect = peer.is_suspect(entry, time, now);
            if is_suspect && peer.is_due(entry.ticket, now) {
                due.push(entry);
            }
            let is_waiting = entry.token.is_none() && entry.turn() != Turn::Missed;
            if reach == Reach::Ahead && is_waiting && !(is_suspect && peer.is_overdue()) {
                break;
            }
        }
        due
    }

    /// Reads the heartbeat of the entry's process, and seals it if the ticket has lapsed.
    async fn inquire(&self, entry: &Entry, began: Moment) -> Result<()> {
        let watched = self.watched(entry);
        let (peer, _turn) = (&watched.peer, watched.turn.lock().await);
        let key = Space::Beat.key(entry.process.as_str());
        if peer.borrow().needs_read(began) {
            let reply = self.client.read(key.clone()).await?;
            peer.borrow_mut().heard(reply);
        }
        // This is a loop because another process may seal the heartbeat first, and its seal may cover only tickets below that of `entry`.
        let next_seal = || peer.borrow().seal(entry.ticket, clock::now());
        while let Some((expect, seal)) = next_seal() {
            let reply = self.client.put(key.clone(), expect, seal.encode()).await?;
            let written = reply.version().filter(|_| reply.swapped);
            peer.borrow_mut().heard(reply);
            // The successful swap has proved that no renewal came in between.
            // The seal can now be deleted, because an absent heartbeat keeps no ticket alive either.
            if let Some(version) = written {
                let reply = self.client.delete(key.clone(), version).await?;
                peer.borrow_mut().heard(reply);
            }
        }
        Ok(())
    }

    fn is_other(&self, entry: &Entry) -> bool {
        entry.process != **self.own_id.borrow()
    }

    fn watched(&self, entry: &Entry) -> Rc<Watched> {
        let mut peers = self.peers.borrow_mut();
        let new = || {
            let peer = Peer::new(entry.ttl(), self.slack, clock::now()).into();
            Rc::new(Watched {
                peer,
                turn: Mutex::default(),
            })
        };
        peers.entry(entry.process.clone()).or_insert_with(new).clone()
    }
}
