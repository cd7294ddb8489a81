//! How a process spares a record that many use at once. No I/O and no clock.
//!
//! Every exchange carries all entries, and a record takes one write per round trip at most. So releases wait for company, if the process has
//! a backlog for a large semaphore, or if many readers race for the record.

use crate::format::LockRecord;
use crate::view::View;
use ipc_mutex_core::mode::Mode;
use ipc_mutex_core::time::Moment;
use std::collections::HashSet;
use std::time::Duration;

/// From so many entries on, a record is crowded.
const CROWD: usize = 32;
/// With a backlog, a write carries one release for each so many bytes of the record.
const BYTES_PER_RELEASE: usize = 4600;
/// The longest wait for these releases, and the pause between two polls.
const PAUSE_PER_BYTE: Duration = Duration::from_micros(20);
pub const LONGEST_PAUSE: Duration = Duration::from_millis(250);
/// A process without a permit has no release to write, and learns of its turn only by polls.
const POLLS_WITHOUT_HOLD: u32 = 5;
/// How long the release of a reader waits for those of its process's other readers.
const READERS_PAUSE: Duration = Duration::from_millis(50);
/// So many conflicts in a row show a race, which counts for this long.
const RACE: (u32, Duration) = (3, Duration::from_millis(500));
/// How many readers' processes may race without backing off.
const RACERS: u32 = 16;
/// A swap that takes so many times as long as the quickest has waited at the server.
const QUEUED: f64 = 1.3;

/// What the requests of this process want of one lock.
#[derive(Default, Clone, Copy)]
pub struct Demand {
    pub holds: usize,
    pub releases: usize,
    /// Waiters, those of the backlog included.
    pub waiters: usize,
    /// Whether some waiters stay outside the record.
    pub has_backlog: bool,
    /// Whether a try or a thief wants an answer.
    pub is_pressing: bool,
}

#[derive(Default)]
pub struct Crowd {
    wrote: Option<Moment>,
    raced: Option<Moment>,
    quickest: Option<Duration>,
    /// When the first of the unwritten releases came.
    gathering: Option<Moment>,
    /// The bytes that the releases of the last write paid for beyond its size, and those of the next write.
    credit: usize,
    next_credit: usize,
}

impl Crowd {
    pub fn wrote(&mut self, view: &View) {
        (self.wrote, self.gathering) = (Some(view.time.received), None);
        self.credit = self.next_credit;
        self.timed(view);
    }

    /// Notes a conflict. Among readers, returns the longest backoff in round trips.
    ///
    /// That does not grow with the `conflicts`, so an early loser does not lose for good. A quick server takes the most writes without any backoff.
    /// One that queues the attempts is spared those that only release.
    pub fn lost(&mut self, view: &View, conflicts: u32, demand: Demand) -> Option<u32> {
        if conflicts >= RACE.0 {
            self.raced = Some(view.time.received);
        }
        let is_queued = self.timed(view) > QUEUED;
        let racers = u32::try_from(processes(&view.record)).unwrap_or(u32::MAX);
        has_only_readers(&view.record).then_some(match is_queued && demand.waiters == 0 && !demand.is_pressing {
            true => racers / 2,
            false => racers.saturating_sub(RACERS) / 2,
        })
    }

    /// Returns the time of a swap as a multiple of the quickest.
    fn timed(&mut self, view: &View) -> f64 {
        let took = view.time.received.since(view.sent);
        let quickest = self.quickest.map_or(took, |quickest| quickest.min(took));
        self.quickest = Some(quickest);
        took.div_duration_f64(quickest)
    }

    /// How long the releases still wait for company.
    pub fn delay(&mut self, record: &LockRecord, demand: Demand, now: Moment) -> Option<Duration> {
        let paid = self.credit + demand.releases * BYTES_PER_RELEASE;
        self.next_credit = paid.saturating_sub(record.size).min(BYTES_PER_RELEASE);
        if demand.releases == 0 || demand.holds == 0 || demand.is_pressing {
            self.gathering = None;
            return None;
        }
        let is_racing = self.raced.is_some_and(|raced| now.since(raced) < RACE.1);
        let until = if demand.has_backlog && paid < record.size {
            self.wrote? + pause(record)
        } else if demand.waiters == 0 && is_racing && has_only_readers(record) {
            *self.gathering.get_or_insert(now) + READERS_PAUSE
        } else {
            return None;
        };
        (now < until).then(|| until.since(now))
    }
}

pub fn is_crowded(record: &LockRecord) -> bool {
    record.held.len() + record.queue.len() >= CROWD
}

/// Whether further requests of `process` for permits stay outside. It queues until it has an equal share, and beyond that one request at a time.
pub fn has_enough_waiters(record: &LockRecord, process: &str) -> bool {
    if !is_crowded(record) || record.place_of(process) == record.queue.len() {
        return false;
    }
    let own = record.present().filter(|entry| entry.process == process).count();
    own >= record.held.len() / processes(record)
}

/// The shortest pause between two polls.
pub fn poll_pause(record: &LockRecord, demand: Demand) -> Duration {
    match demand {
        Demand { has_backlog: false, .. } => Duration::ZERO,
        Demand { holds: 0, .. } => pause(record) / POLLS_WITHOUT_HOLD,
        _ => pause(record),
    }
}

fn has_only_readers(record: &LockRecord) -> bool {
    record.queue.is_empty() && record.held.first().is_some_and(|entry| entry.mode() == Mode::Shared)
}

fn processes(record: &LockRecord) -> usize {
    record
        .present()
        .map(|entry| &entry.process)
        .collect::<HashSet<_>>()
        .len()
}

fn pause(record: &LockRecord) -> Duration {
    LONGEST_PAUSE.min(PAUSE_PER_BYTE * u32::try_from(record.size).unwrap_or(u32::MAX))
}
