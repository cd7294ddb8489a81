//! A commit without an answer. With semi-synchronous replication at `AFTER_COMMIT`, other sessions read it before a replica has it.
//!
//! A failover would lose such a commit, so no grant may rest on it. A replica confirms commits in order, so the answer to a later commit
//! covers it, provided that the later one changes a row: the *barrier*.

use super::fault;
use super::script::Interruption;
use ipc_mutex_records::may_share_process;
use ipc_mutex_records::store::{Key, Operation, Record, Seen, Space, Swap};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;

/// The state of one channel, whose exchanges do not overlap. Clones share it.
#[derive(Clone, Default)]
pub struct UnansweredCommit(Rc<State>);

#[derive(Default)]
struct State {
    session: Cell<Option<u32>>,
    /// The distinct swaps since the last answered commit.
    swaps: RefCell<HashMap<Key, Vec<Swap>>>,
}

impl UnansweredCommit {
    /// The server's id of the session that got the commit. While there is one, each swap must come with the barrier.
    pub fn session(&self) -> Option<u32> {
        self.0.session.get()
    }

    /// Call this before `operations` are sent.
    pub fn note_swaps(&self, operations: &[Operation]) {
        let mut swaps = self.0.swaps.borrow_mut();
        if self.session().is_none() {
            swaps.clear();
        }
        for Operation { key, swap, .. } in operations {
            if let Some(swap) = swap {
                let sent = swaps.entry(key.clone()).or_default();
                if !sent.contains(swap) {
                    sent.push(swap.clone());
                }
            }
        }
    }

    /// Whether a read of `key` may show the commit. Such an answer counts only after the barrier.
    pub fn may_show_in(&self, key: &Key, seen: &Seen) -> bool {
        let swaps = self.0.swaps.borrow();
        let mut sent = swaps.get(key).into_iter().flatten();
        sent.any(|swap| may_result_from(swap, key.space, seen.record.as_ref()))
    }

    /// Runs `commit`, which is sent on `session`. If the future is dropped, the commit stays unanswered.
    pub async fn track<T>(
        &self,
        session: u32,
        commit: impl Future<Output = Result<T, Interruption>>,
    ) -> Result<T, Interruption> {
        let earlier = self.0.session.replace(Some(session));
        let outcome = commit.await;
        self.0.session.set(match &outcome {
            Ok(_) => None,
            // Reads must go on without the right to write, and with a full disk.
            Err(stop) => match fault::code(&stop.cause) {
                Some(fault::TABLE_DENIED) => None,
                Some(fault::DISK_FULL | fault::TABLE_FULL) => earlier,
                _ if stop.is_undone => earlier,
                _ => Some(session),
            },
        });
        outcome
    }
}

/// An unexpected version alone proves nothing: a caller guesses that a name is free, and writes without a read.
fn may_result_from(swap: &Swap, space: Space, record: Option<&Record>) -> bool {
    if swap.expect.as_ref() == record.map(|record| &record.version) {
        return false;
    }
    match (space, swap.body.as_deref(), record.map(|record| &*record.body)) {
        // Each writer replaces the whole body.
        (Space::Reservation | Space::Run, written, read) => written == read,
        // Another process keeps our entries when it adds its own.
        (Space::Lock, Some(written), Some(read)) if swap.expect.is_none() => may_share_process(written, read),
        (Space::Lock | Space::Beat | Space::Door | Space::Mark, ..) => true,
    }
}

#[cfg(test)]
mod tests;
