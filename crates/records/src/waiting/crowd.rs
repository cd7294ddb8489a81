//! Reduces the load on a lock's record that has many holders and waiters. This file does no I/O and reads no clock.
//!
//! The cost of a read or write grows with the record's entries, and a record takes at most one write per round trip. So a process delays releases to combine
//! them into one write, in two cases: if many readers (shared holders) compete to write the record, or if the process has a *backlog*.
//! A backlog is the requests for a crowded semaphore that wait inside the process, without an entry in the record.

use crate::format::LockRecord;
use crate::view::View;
use ipc_mutex_core::mode::Mode;
use ipc_mutex_core::time::Moment;
use std::collections::HashSet;
use std::time::Duration;

/// A record with at least this many holders and waiters is crowded.
const CROWD: usize = 32;
/// With a backlog, a write waits for a number of releases: the record's size divided by this. So a larger record is written less often.
const BYTES_PER_RELEASE: usize = 4600;
/// For a process with a backlog, this times the record's size is the longest wait for more releases, and the shortest pause between two polls.
/// `LONGEST_PAUSE` caps both.
const PAUSE_PER_BYTE: Duration = Duration::from_micros(20);
pub const LONGEST_PAUSE: Duration = Duration::from_millis(250);
/// A process that has a backlog but holds no permit may poll this many times as often as one that holds a permit.
/// It writes no releases, whose replies would show the record, so only polls tell it of its turn.
const POLLS_WITHOUT_HOLD: u32 = 5;
/// How long the release of a reader waits for those of its process's other readers.
const READERS_PAUSE: Duration = Duration::from_millis(50);
/// The number of conflicts in a row that shows a race for the record, and how long the race is then assumed to last.
const RACE: (u32, Duration) = (3, Duration::from_millis(500));
/// How many processes with readers may compete for the record before they back off.
const RACERS: u32 = 16;
/// A swap that takes more than this multiple of the quickest swap's time is assumed to have waited in a queue at the server.
const QUEUED: f64 = 1.3;

/// What the requests of this process want of one lock.
#[derive(Default, Clone, Copy)]
pub struct Demand {
    pub holds: usize,
    pub releases: usize,
    /// Whether one of the releases is that of a caller who never got the lock, as after a timeout.
    pub has_given_up: bool,
    /// The number of waiters, including those of the backlog.
    pub waiters: usize,
    /// Whether some waiters stay outside the record.
    pub has_backlog: bool,
    /// Whether a request that does not wait, such as `tryLock()` or one with `steal`, needs an answer. Releases are then not delayed.
    pub is_pressing: bool,
}

#[derive(Default)]
pub struct Crowd {
    wrote: Option<Moment>,
    raced: Option<Moment>,
    quickest: Option<Duration>,
    /// When the oldest delayed release of a reader began to wait.
    gathering: Option<Moment>,
    /// With a backlog, each release counts for `BYTES_PER_RELEASE` bytes, and a write is due at the latest when the sum reaches the record's size.
    /// `credit` is the surplus of the last write, up to `BYTES_PER_RELEASE`, and counts towards the next write.
    /// `next_credit` becomes `credit` when the planned write succeeds.
    credit: usize,
    next_credit: usize,
}

impl Crowd {
    pub fn wrote(&mut self, view: &View) {
        (self.wrote, self.gathering) = (Some(view.time.received), None);
        self.credit = self.next_credit;
        self.timed(view);
    }

    /// Notes a conflict. If the record has only readers and no waiters, returns the limit for the backoff, in round trips.
    ///
    /// The limit depends on the number of processes and not on `conflicts`, because a growing backoff would make an early loser keep losing.
    /// A fast server completes the most writes without any backoff, so up to `RACERS` processes do not back off.
    /// If swaps queue up at the server, a process that only has releases to write backs off even among fewer processes.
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

    /// Notes the duration of the swap that returned `view`, and returns it as a multiple of the quickest swap so far.
    fn timed(&mut self, view: &View) -> f64 {
        let took = view.time.received.since(view.sent);
        let quickest = self.quickest.map_or(took, |quickest| quickest.min(took));
        self.quickest = Some(quickest);
        took.div_duration_f64(quickest)
    }

    /// How much longer the pending releases wait for further ones to share their write. `None` means that they are written now.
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

/// Whether further requests of `process` for permits go into its backlog. In a crowded record, a process adds entries until it has its share:
/// the number of holders divided by the number of processes. Beyond that share, it has one waiter in the record at a time.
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
