//! When the worker of a lock sleeps, and what wakes it. Exclusion depends on nothing in this module: a wrong time costs speed, load or a waiter's turn.
//!
//! | the worker | waits for | decided by |
//! |---|---|---|
//! | has a waiter, and nothing to write | the earliest [`Reason`] | [`Waiting::next_wake`] |
//! | has a release for a crowded record | more releases | [`Waiting::release_delay`] |
//! | has lost a swap | a backoff | [`Contention::lost`] |
//! | has answered all calls | the next call, for [`LINGER`] | [`Waiting::refresh_pause`] |
//!
//! A new call of the process ends each of these waits. Only `contention.rs` does I/O, for the door, and reads the clock.
//! `tests/costs.rs` pins what a hand-over costs.

pub mod contention;
pub mod crowd;
mod pace;
#[cfg(test)]
mod tests;
mod turns;

use self::contention::{Contention, READ_CLOSED_DOOR};
use self::crowd::{Crowd, Demand};
use self::pace::Pace;
use self::turns::Turns;
use crate::format::{Entry, LockRecord};
use crate::view::View;
use ipc_mutex_core::time::Moment;
use std::sync::Arc;
use std::time::Duration;

/// How long the worker waits for the next call, which then knows the record, the door and the pace.
pub const LINGER: Duration = Duration::from_millis(250);
/// How often a holder with waiters reads the record while it lingers.
const REFRESH: Duration = Duration::from_millis(16);
/// A watch may be dead without a sign, so a waiter with a long `ttl` polls at least this often.
const LONGEST_WATCH: Duration = Duration::from_secs(90);
/// How often in one `ttl` a waiter considers whether a heartbeat is due to be read.
const CHECKS_PER_TTL: u32 = 20;
/// How often in its holder's `ttl` a job looks at a lock that is overdue.
const LOOKS_PER_TTL: u32 = 10;
const LONGEST_JOB_PAUSE: Duration = Duration::from_secs(1);

const _: () = assert!(
    turns::PATIENCE.as_millis() > pace::LONGEST.as_millis()
        && turns::PATIENCE.as_millis() > crowd::LONGEST_PAUSE.as_millis(),
    "a waiter would be passed over between two of its polls"
);

/// Why a waiter wakes. Of two reasons that are due together, the first one counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// To read the record. For the other reasons, the worker plans again on the view that it has.
    Poll,
    /// To find dead entries ahead of it.
    LivenessCheck,
    /// To read a door that another process has closed.
    Door,
    /// To pass over the waiters that have not claimed their turn.
    UnclaimedTurn,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Wake {
    pub after: Duration,
    pub reason: Reason,
    /// After this time, a change that the store's watch reports also wakes the waiter, for a poll.
    pub watch_after: Duration,
}

/// The timing of one lock in one process.
pub struct Waiting {
    pub process: Arc<str>,
    ttl: Duration,
    has_watch: bool,
    pub contention: Contention,
    crowd: Crowd,
    pace: Pace,
    turns: Turns,
}

impl Waiting {
    pub fn new(process: Arc<str>, ttl: Duration, has_watch: bool, is_metered: bool) -> Self {
        Self {
            process,
            ttl,
            has_watch,
            contention: Contention::default(),
            crowd: Crowd::default(),
            pace: Pace::new(is_metered),
            turns: Turns::default(),
        }
    }

    /// When a waiter that has seen `view` wakes, counted from `now`, and why. Also notes its progress in the queue.
    pub fn next_wake(&mut self, view: &View, demand: Demand, now: Moment) -> Wake {
        let (record, read_at) = (&view.record, view.time.received);
        let earliest_poll = read_at + crowd::poll_pause(record, demand);
        let usual_poll = match self.has_watch {
            true => read_at + self.ttl.min(LONGEST_WATCH),
            false => self.pace.next_poll(record, &self.process, read_at),
        };
        let poll = (usual_poll.max(earliest_poll).since(now), Reason::Poll);
        let shortest_ttl = record.present().map(Entry::ttl).fold(self.ttl, Duration::min);
        let check = match self.contention.is_door_open() {
            true => (shortest_ttl / CHECKS_PER_TTL, Reason::LivenessCheck),
            false => (READ_CLOSED_DOOR, Reason::Door),
        };
        let turn_ends = self.turns.deadline(record, &self.process);
        let turn = (
            turn_ends.map_or(Duration::MAX, |end| end.since(now)),
            Reason::UnclaimedTurn,
        );
        let (after, reason) = poll.min(check).min(turn);
        Wake {
            after,
            reason,
            watch_after: earliest_poll.since(now),
        }
    }

    /// How long the releases still wait to share a write.
    pub fn release_delay(&mut self, view: &View, demand: Demand, now: Moment) -> Option<Duration> {
        self.crowd.delay(&view.record, demand, now)
    }

    /// The pause before a lingering holder reads the record again, if it does. With an old view, each newcomer would make the release conflict,
    /// and add a round trip to the hand-over. A crowded record changes too often for that, and is costly to read.
    pub fn refresh_pause(&self, view: &View) -> Option<Duration> {
        let has_few_waiters = !view.record.queue.is_empty() && !crowd::is_crowded(&view.record);
        (has_few_waiters && !self.has_watch && !self.pace.saves_reads()).then_some(REFRESH)
    }

    /// Whether a poll also reads the door. That is free beside another read, but may cost a command beside the swaps of each turn.
    pub fn polls_door(&self) -> bool {
        self.pace.takes_slow_turns()
    }

    /// Notes the unclaimed turns of other processes. The worker calls this before each plan, and so before [`Self::next_wake`].
    pub fn observe(&mut self, view: &View) {
        self.turns.observe(view, &self.process, self.has_watch);
    }

    /// The places in the queue that this process passes over at `now`.
    pub fn missed(&self, record: &LockRecord, now: Moment) -> Vec<usize> {
        self.turns.missed(record, &self.process, now)
    }

    /// Notes a swap that took place.
    pub fn won(&mut self, view: &View) {
        self.contention.won();
        self.crowd.wrote(view);
    }

    /// Notes a conflict. Among readers, returns the limit in round trips for the backoff of [`Contention::lost`].
    pub fn lost(&mut self, view: &View, demand: Demand) -> Option<u32> {
        self.crowd.lost(view, self.contention.conflicts() + 1, demand)
    }

    /// Notes a failed exchange. The other waiters may not have reached the server either, so their turns begin anew.
    pub fn failed(&mut self) {
        self.turns = Turns::default();
    }
}

/// When a job tries again whose lock has only overdue entries, with this `ttl`.
pub fn job_pause(ttl: Duration) -> Duration {
    LONGEST_JOB_PAUSE.min(ttl / LOOKS_PER_TTL)
}
