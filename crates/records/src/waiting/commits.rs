//! How soon a waiter's turn can come, on a store with [cheap losses](crate::store::Store::has_cheap_losses). No I/O and no clock.
//!
//! A commit that waits for a standby outlasts several polls, and each process ahead that holds the lock alone needs two commits: to take it, and to release it.
//! So a waiter skips the polls that would come before those commits.

use super::pace::{LONGEST, LONGEST_PER_PLACE};
use crate::view::View;
use ipc_mutex_core::mode::Mode;
use ipc_mutex_core::time::Moment;
use std::time::Duration;

/// A commit takes as long as a write, less a read.
#[derive(Default)]
pub struct Commits {
    /// How long the last writes took. Only the quickest counts, because a write can be slow by chance.
    writes: [Duration; 4],
    /// When the last write was sent, which tells its view from that of a read.
    last_write: Option<Moment>,
    /// How long the last read took.
    read: Option<Duration>,
}

impl Commits {
    /// Notes a swap that has written `view`.
    pub fn wrote(&mut self, view: &View) {
        self.writes.rotate_right(1);
        (self.writes[0], self.last_write) = (round_trip(view), Some(view.sent));
    }

    /// When a poll after `view` can first show the turn of `process`, unless waiters ahead give up.
    /// The pause is never longer than those of `pace.rs`, because commits can become quick again.
    pub fn earliest_turn(&mut self, view: &View, process: &str) -> Moment {
        if self.last_write != Some(view.sent) {
            self.read = Some(round_trip(view));
        }
        let record = &view.record;
        let Some(read) = self.read else { return view.sent };
        let commit = self.writes.into_iter().min().unwrap_or_default().saturating_sub(read);
        let mut ahead = Vec::from_iter(
            record
                .held
                .iter()
                .chain(record.waiters_ahead(process))
                .filter(|entry| holds_alone(entry.mode()))
                .map(|entry| &entry.process),
        );
        ahead.dedup();
        let turns = u32::from(u16::try_from(ahead.len()).unwrap_or(u16::MAX));
        // A holder has taken the lock already. The record's time is that of the start of its write, so that write's own commit counts too.
        let commits = 2 * turns + u32::from(record.held.is_empty());
        let age = Duration::from_millis(view.time.millis.saturating_sub(view.written_at));
        let pause = (commit * commits).saturating_sub(age);
        view.sent + pause.min(LONGEST_PER_PLACE * turns).min(LONGEST)
    }
}

fn holds_alone(mode: Mode) -> bool {
    match mode {
        Mode::Exclusive => true,
        Mode::Shared => false,
        Mode::Permits(permits) => permits.weight() == permits.limit(),
    }
}

fn round_trip(view: &View) -> Duration {
    view.time.received.since(view.sent)
}
