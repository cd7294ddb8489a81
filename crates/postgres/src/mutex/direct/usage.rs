//! Gives a full server back the sessions that only serve schedules which cannot start.
//!
//! A scheduled job needs three connections: for its lock, its mark and its records. Each retry reads the mark, so that session never becomes idle.
//! Instances that kept it while they waited for the connection of records would block each other forever.

use super::locks::Locks;
use crate::client::budget::Shortage;
use ipc_mutex_backend::{Attempt, LockRequest, RoomFor};
use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::rc::Rc;
use std::sync::Arc;
use tokio::time::Instant;

/// Beyond so many announced jobs, a job's try may count as the application's, which only keeps the sessions longer.
const MAX_ANNOUNCED: usize = 4096;

/// Tracks the work for which a process keeps its sessions: the application's locks, and jobs that run.
#[derive(Default)]
pub struct Usage {
    last_work: Cell<Option<Instant>>,
    /// When the application last asked who holds a lock.
    last_query: Cell<Option<Instant>>,
    /// The jobs that have written their mark, and not yet released their lock.
    running: RefCell<HashSet<Arc<str>>>,
    /// The jobs of a copy of the package before 2.8.0 that shares this addon. It raises a mark to 0, and then tries that lock without `is_job`.
    announced: RefCell<HashSet<Arc<str>>>,
}

impl Usage {
    pub fn note_lock(&self, request: &LockRequest) {
        let is_job =
            request.is_job || (request.attempt == Attempt::Try && self.announced.borrow().contains(&request.id));
        if self.running.borrow_mut().remove(&request.id) || !is_job {
            self.last_work.set(Some(Instant::now()));
        }
    }

    pub fn note_query(&self) {
        self.last_query.set(Some(Instant::now()));
    }

    /// The period 0 announces a job.
    pub fn note_mark(&self, id: &Arc<str>, period: u64) {
        let mut announced = self.announced.borrow_mut();
        if period > 0 {
            announced.remove(id);
            self.running.borrow_mut().insert(id.clone());
            return self.last_work.set(Some(Instant::now()));
        }
        if announced.len() >= MAX_ANNOUNCED {
            announced.clear();
        }
        announced.insert(id.clone());
    }

    /// A copy that announces its jobs never asks for room, so any refusal of records stands for that. Runs until it is dropped.
    pub async fn yield_in_shortage(self: Rc<Self>, locks: Rc<Locks>) {
        loop {
            Shortage::Records.reported().await;
            if !self.announced.borrow().is_empty() {
                self.make_room(&locks, RoomFor::Schedule).await;
            }
        }
    }

    /// Closes the sessions, unless work has used them within `idle_timeout`. Returns whether it has closed one.
    pub async fn make_room(&self, locks: &Locks, purpose: RoomFor) -> bool {
        if !self.needs_sessions(locks) {
            // The login for a mark may still be under way.
            locks.control.await_commits().await;
        }
        if self.needs_sessions(locks) {
            return false;
        }
        let is_queried = purpose == RoomFor::Query && is_recent(self.last_query.get(), locks);
        // Work may begin while the server answers.
        if is_queried && (others_may_take_room(locks).await || self.needs_sessions(locks)) {
            return false;
        }
        let had_session = count_sessions(locks) > 0;
        locks.leave_if_unused();
        had_session && count_sessions(locks) == 0
    }

    fn needs_sessions(&self, locks: &Locks) -> bool {
        is_recent(self.last_work.get(), locks) || Rc::strong_count(&locks.queries) > 1
    }
}

/// Whether a use lies within `idle_timeout`. Without that timeout, the sessions always count as used.
fn is_recent(used: Option<Instant>, locks: &Locks) -> bool {
    (locks.idle_timeout()).is_none_or(|longest| used.is_some_and(|used| used.elapsed() < longest))
}

fn count_sessions(locks: &Locks) -> usize {
    let Locks { main, control, .. } = locks;
    let mut open = Vec::from_iter(
        [main.current(), control.current(), control.tokens.current()]
            .into_iter()
            .flatten(),
    );
    open.dedup_by(|one, other| Rc::ptr_eq(one, other));
    open.len()
}

/// Whether other clients compete for the connections that this process would give up, so that its next query of a lock might get none.
/// They do not if this process's sessions alone fill the limit of its role. A monitor with such a role can only work by turns.
async fn others_may_take_room(locks: &Locks) -> bool {
    let sql = |_| "SELECT rolconnlimit FROM pg_catalog.pg_roles WHERE rolname = session_user".to_owned();
    // Without an answer, the sessions serve no query either.
    let Ok(rows) = locks.control.ask(sql, &[]).await else {
        return false;
    };
    // -1 means no limit.
    let limit = rows
        .first()
        .and_then(|row| usize::try_from(row.try_get::<_, i32>(0).ok()?).ok());
    !limit.is_some_and(|limit| (1..=count_sessions(locks)).contains(&limit))
}
