//! When a waiter that does not claim its turn is passed over. No I/O and no clock.
//!
//! Only the turn of the first waiters has come, so those behind them cannot show that they live. Therefore each process waits a little longer than
//! the processes ahead of it, and then passes over all of these. The first living waiter enters, however many have died before it.

use crate::format::{Entry, LockRecord};
use crate::plan::called;
use crate::view::View;
use ipc_mutex_core::time::Moment;
use std::collections::{HashMap, HashSet};
use std::time::Duration;

/// How long a turn may stay unclaimed. It covers the longest pause between two polls, and a claim.
pub const PATIENCE: Duration = Duration::from_millis(1500);
/// What the last process of an endless queue waits in addition.
const LONGEST_STAGGER: Duration = Duration::from_millis(1200);

#[derive(Default)]
pub struct Turns {
    /// Since when the turn of an entry has been unclaimed, by its process and ticket.
    since: HashMap<(String, u64), Moment>,
    /// When the exchange of the last view left.
    looked: Option<Moment>,
}

impl Turns {
    /// Notes the unclaimed turns of other processes. With a watch, a change is seen when it happens.
    pub fn observe(&mut self, view: &View, process: &str, has_watch: bool) {
        let (time, now) = (view.time, view.time.received);
        // A new turn began after the last look, and no later than the last write. So all waiters agree on its start, whenever they poll.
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

    /// The places in the queue that `process` passes over at `now`: those ahead of it, and all of a process that has missed a turn.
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
