//! Gives a full server back the sessions that only serve schedules which cannot start.
//!
//! A scheduled job needs three connections: for its lock, its mark and its records. Each retry reads the mark, so that session never becomes idle.
//! Instances that kept it while they waited for the connection of records would block each other forever.

use super::locks::Locks;
use ipc_mutex_backend::LockRequest;
use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::rc::Rc;
use std::sync::Arc;
use tokio::time::Instant;

/// Tracks the work for which a process keeps its sessions: the application's locks, and jobs that run.
#[derive(Default)]
pub struct Usage {
    last_work: Cell<Option<Instant>>,
    /// The jobs that have written their mark, and not yet released their lock.
    running: RefCell<HashSet<Arc<str>>>,
}

impl Usage {
    pub fn note_lock(&self, request: &LockRequest) {
        if self.running.borrow_mut().remove(&request.id) || !request.is_job {
            self.last_work.set(Some(Instant::now()));
        }
    }

    /// The period 0 is a read.
    pub fn note_mark(&self, id: &Arc<str>, period: u64) {
        if period > 0 {
            self.running.borrow_mut().insert(id.clone());
            self.last_work.set(Some(Instant::now()));
        }
    }

    /// Closes the sessions, unless work has used them within `idle_timeout`.
    pub async fn make_room(&self, locks: &Locks) {
        if !self.needs_sessions(locks) {
            // The login for a mark may still be under way.
            locks.control.await_commits().await;
        }
        if !self.needs_sessions(locks) {
            locks.leave_if_unused();
        }
    }

    fn needs_sessions(&self, locks: &Locks) -> bool {
        let has_worked_within = |longest| self.last_work.get().is_some_and(|work| work.elapsed() < longest);
        locks.idle_timeout().is_none_or(has_worked_within) || Rc::strong_count(&locks.queries) > 1
    }
}
