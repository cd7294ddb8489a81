//! Decides when to skip, or *pass over*, waiters that may be dead. This file does no I/O and reads no clock.
//!
//! When a waiter's turn comes, its process must *claim* the turn by writing the waiter into the record as a holder. A dead waiter never does.
//! Only the waiters at the front can claim, so nothing shows whether those behind them are alive. Skipping one at a time would cost `PATIENCE` for each.
//! Instead, each process waits a little longer than the processes ahead of it, and then passes over all of them.
//! So the first living waiter gets the lock, however many ahead of it have died.

use crate::format::{Entry, LockRecord};
use crate::plan::called;
use crate::view::View;
use ipc_mutex_core::time::Moment;
use std::collections::{HashMap, HashSet};
use std::time::Duration;

/// How long a turn may stay unclaimed. It covers the longest pause between two polls, and a claim.
pub const PATIENCE: Duration = Duration::from_millis(1500);
/// The upper bound of the time that a process waits beyond `PATIENCE`. That time grows with the number of processes ahead, and approaches this bound.
const LONGEST_STAGGER: Duration = Duration::from_millis(1200);

#[derive(Default)]
pub struct Turns {
    /// Since when each waiter's turn has been unclaimed. The key is the `process` and `ticket` of the waiter's entry.
    since: HashMap<(String, u64), Moment>,
    /// When the request was sent whose reply `observe` saw last.
    looked: Option<Moment>,
}

impl Turns {
    /// Notes the unclaimed turns of other processes, and estimates when each began.
    /// `has_watch` says that the store reports changes at once. In that case, and in the first view, a new turn is dated as late as possible:
    /// when `view` arrived, or earlier if the server's clock proves that the record is older.
    pub fn observe(&mut self, view: &View, process: &str, has_watch: bool) {
        let (time, now) = (view.time, view.time.received);
        // A turn that is new in this view began after the previous read, and no later than the record's last write.
        // It is dated by that write, but not before that read. So all waiters get about the same start, whenever they poll.
        let since_look = self.looked.replace(view.sent).filter(|_| !has_watch);
        let probable = since_look.map(|looked| time.since(view.written_at, now).min(now.since(looked)));
        let age = probable
            .unwrap_or_default()
            .max(time.at_least_since(view.written_at, now));
        let began = Moment(now.0.saturating_sub(u64::try_from(age.as_nanos()).unwrap_or(u64::MAX)));
        let others = called(&view.record).filter(|entry| entry.process != process);
        self.since = others
            .map(|entry| (entry.process.clone(), entry.ticket))
            .map(|id| (id.clone(), self.since.get(&id).copied().unwrap_or(began)))
            .collect();
    }

    /// When `process` passes over the waiters ahead of it, unless the record changes.
    pub fn deadline(&self, record: &LockRecord, process: &str) -> Option<Moment> {
        let oldest = *self.since.values().min()?;
        let ahead: HashSet<_> = record.waiters_ahead(process).map(|entry| &entry.process).collect();
        let between = u32::from(u16::try_from(ahead.len().saturating_sub(1)).unwrap_or(u16::MAX));
        Some(oldest + PATIENCE + LONGEST_STAGGER * between / (between + 8))
    }

    /// The indexes in the queue that `process` passes over at `now`. Once its deadline has passed, these are all waiters ahead of it,
    /// and all waiters of any process that has left a turn unclaimed for `PATIENCE`.
    pub fn missed(&self, record: &LockRecord, process: &str, now: Moment) -> Vec<usize> {
        if self.deadline(record, process).is_none_or(|deadline| now < deadline) {
            return Vec::new();
        }
        let overdue = self.since.iter().filter(|(_, since)| now.since(**since) >= PATIENCE);
        let absent: HashSet<_> = overdue.map(|((process, _), _)| process).collect();
        let own_place = record.place_of(process);
        let is_missed = |(place, entry): &(usize, &Entry)| *place < own_place || absent.contains(&entry.process);
        let places = record.queue.iter().enumerate().filter(is_missed);
        places.map(|(place, _)| place).collect()
    }
}
