//! What one read or transaction shows of a semaphore. Nothing here asks the server.

use super::entries::Entry;
use super::view::View;
use crate::session::sessions::Sessions;
use ipc_mutex_admission::{Census, Waiter};
use std::rc::Rc;

pub struct PermitView {
    pub census: Census,
    pub lock: Rc<View>,
    /// The Consul sessions that this process had when it asked for the view.
    pub sessions: Rc<Sessions>,
    pub origin: Origin,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    Read,
    /// Remembered from when this process last left the semaphore. Others may have queued since.
    Memory,
    /// The answer to a direct entry (one without a place in the queue). It shows only the holders that this entry has added.
    Entry,
    /// A read after Consul has refused an entry because of a lock delay.
    Delay,
}

impl AsRef<Census> for PermitView {
    fn as_ref(&self) -> &Census {
        &self.census
    }
}

impl PermitView {
    pub fn new(lock: impl Into<Rc<View>>, sessions: &Rc<Sessions>, origin: Origin) -> Self {
        let lock: Rc<View> = lock.into();
        let waiter = |place: &Entry| Waiter {
            key: place.key.clone(),
            owner: place.record.owner.clone(),
            mode: place.record.info.mode,
            is_passable: place.record.passable,
        };
        let census = Census {
            held: lock.weight_held(),
            holders: lock.readers.iter().map(|holder| holder.record.owner.clone()).collect(),
            queue: lock.queue.iter().map(waiter).collect(),
            is_closed: origin == Origin::Delay || lock.locked().is_some() && lock.group().is_none(),
        };
        Self {
            census,
            lock,
            sessions: sessions.clone(),
            origin,
        }
    }

    /// The index that the leader key must still have for an entry to succeed.
    ///
    /// A transaction cannot check that the queue is empty. So a direct entry can take the room of a waiter that it has not seen. But each entry
    /// writes the leader key, and a direct one checks that key: once the key is newer than a place in the queue, no direct entry can succeed.
    /// Entries from the queue need no check then, and the result is `None`.
    pub fn contested_index(&self) -> Option<u64> {
        let index = self.lock.leader.as_ref()?.index;
        self.lock
            .queue
            .iter()
            .all(|place| place.created >= index)
            .then_some(index)
    }
}
