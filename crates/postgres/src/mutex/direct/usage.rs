//! Gives a full server back the sessions that only serve jobs which cannot start.
//!
//! A scheduled job needs three connections: for its lock, its mark and its records. Each retry reads the mark, so that session never becomes idle.
//! Instances that kept it while they waited for the connection of records would block each other forever.

use super::locks::Locks;
use crate::client::budget::Shortage;
use ipc_mutex_backend::{Attempt, LockRequest};
use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::rc::Rc;
use std::sync::Arc;
use tokio::time::Instant;

/// Beyond so many jobs, a job's try may count as the application's, which only keeps the sessions longer.
const MAX_JOBS: usize = 4096;

/// Tracks the work for which a process keeps its sessions: the application's locks, and jobs that run.
#[derive(Default)]
pub struct Usage {
    last_work: Cell<Option<Instant>>,
    /// The ids whose marks were read. A job reads its mark, and then tries the lock with the same id.
    jobs: RefCell<HashSet<Arc<str>>>,
}

impl Usage {
    pub fn note_lock(&self, request: &LockRequest) {
        if request.attempt != Attempt::Try || !self.jobs.borrow().contains(&request.id) {
            self.last_work.set(Some(Instant::now()));
        }
    }

    /// The period 0 is a read.
    pub fn note_mark(&self, id: &Arc<str>, period: u64) {
        let mut jobs = self.jobs.borrow_mut();
        if period > 0 {
            jobs.remove(id);
            return self.last_work.set(Some(Instant::now()));
        }
        if jobs.len() >= MAX_JOBS {
            jobs.clear();
        }
        jobs.insert(id.clone());
    }

    /// Closes the sessions whenever the records get no connection, unless work has used them within `idle_timeout`. Runs until it is dropped.
    pub async fn yield_in_shortage(self: Rc<Self>, locks: Rc<Locks>) {
        loop {
            Shortage::Records.reported().await;
            if !self.needs_sessions(&locks) {
                // The login for a mark may still be under way.
                locks.control.await_commits().await;
            }
            if !self.needs_sessions(&locks) {
                locks.leave_if_unused();
            }
        }
    }

    fn needs_sessions(&self, locks: &Locks) -> bool {
        let has_worked_within = |longest| self.last_work.get().is_some_and(|work| work.elapsed() < longest);
        locks.idle_timeout().is_none_or(has_worked_within) || Rc::strong_count(&locks.queries) > 1
    }
}
