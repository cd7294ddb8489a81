//! What withdrawn requests may still have at the server, because clearing away has failed so far.

use super::turns::Turns;
use crate::error::{Error, Kind};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::{Semaphore, SemaphorePermit};

/// How many are tried again at a time. One that fails keeps its turn during its pause, so a server that refuses them all is asked about ten times a second.
pub const AT_A_TIME: usize = 16;
/// How many are kept where the server can do without: each costs about 3 kB, and a server may go on refusing for days.
pub const MOST: usize = 10_000;

pub struct Leftovers {
    /// How many requests, of all locks.
    count: Cell<usize>,
    by_lock: RefCell<HashMap<Arc<str>, Leftover>>,
    /// For those that got no answer, those that the server refused, and those that lack rights: these may fail for ever, and must not block the rest.
    turns: [Semaphore; 3],
    cleared: Turns,
}

struct Leftover {
    /// How many requests.
    count: usize,
    /// Why the last of them could not be cleared away.
    error: Error,
}

impl Leftovers {
    pub fn new() -> Self {
        Self {
            count: Cell::new(0),
            by_lock: RefCell::default(),
            turns: [AT_A_TIME; 3].map(Semaphore::new),
            cleared: Turns::default(),
        }
    }

    /// Resolves when one more may be tried again after this `failure`, first come first served.
    pub async fn turn(&self, failure: Kind) -> Option<SemaphorePermit<'_>> {
        let [unanswered, refused, denied] = &self.turns;
        let turns = match failure {
            Kind::Connect => unanswered,
            Kind::Auth => denied,
            _ => refused,
        };
        turns.acquire().await.ok()
    }

    /// Why the server may still have something of this lock; `None` if it has nothing.
    pub fn of(&self, id: &str) -> Option<Error> {
        self.by_lock.borrow().get(id).map(|leftover| leftover.error.clone())
    }

    /// Resolves when the server has nothing of this lock. Nothing else wakes it.
    pub async fn gone(&self, id: &Arc<str>) {
        while self.by_lock.borrow().contains_key(id) {
            self.cleared.next(id).await;
        }
    }

    pub fn is_empty(&self) -> bool {
        self.by_lock.borrow().is_empty()
    }

    pub fn is_full(&self) -> bool {
        self.count.get() >= MOST
    }

    /// Clearing away has failed for one more request.
    pub fn add(&self, id: &Arc<str>, error: Error) {
        self.count.update(|count| count + 1);
        let mut by_lock = self.by_lock.borrow_mut();
        let count = by_lock.get(id).map_or(0, |leftover| leftover.count) + 1;
        by_lock.insert(id.clone(), Leftover { count, error });
    }

    /// It has succeeded for one. Returns whether that was the last of its lock.
    pub fn remove(&self, id: &str) -> bool {
        let mut by_lock = self.by_lock.borrow_mut();
        if let Some(leftover) = by_lock.get_mut(id) {
            self.count.update(|count| count - 1);
            leftover.count -= 1;
            if leftover.count == 0 {
                by_lock.remove(id);
                self.cleared.tell(id);
            }
        }
        !by_lock.contains_key(id)
    }
}
