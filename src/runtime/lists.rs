//! Batches the calls for a list of all locks. Each list may be a walk through the whole database, which renewals have to get past.

use super::commands::Call;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::{Semaphore, SemaphorePermit};

/// How many lists are read at a time.
const AT_A_TIME: usize = 2;

/// The calls that share one list, which begins after all of them, and the ids that they have named.
#[derive(Default)]
pub struct Batch {
    pub calls: Vec<Call>,
    pub ids: BTreeSet<Arc<str>>,
}

pub struct Lists {
    turns: Semaphore,
    next: RefCell<Batch>,
}

impl Default for Lists {
    fn default() -> Self {
        Self {
            turns: Semaphore::new(AT_A_TIME),
            next: RefCell::default(),
        }
    }
}

impl Lists {
    /// Adds a call to the next batch. Returns whether the call is the first, which has to [begin](Lists::begin) the batch.
    pub fn join(&self, call: Call, ids: Vec<Arc<str>>) -> bool {
        let mut next = self.next.borrow_mut();
        next.ids.extend(ids);
        next.calls.push(call);
        next.calls.len() == 1
    }

    /// Waits for a turn, and takes the next batch.
    pub async fn begin(&self) -> (Option<SemaphorePermit<'_>>, Batch) {
        (self.turns.acquire().await.ok(), self.next.take())
    }
}
