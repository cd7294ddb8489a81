//! Decides whether the holders and waiters of one other process, the *peer*, are dead. This file does no I/O and reads no clock.
//!
//! Each entry in a lock's record has a *ticket*, a number that its process issues in ascending order. The process regularly writes a *heartbeat* record
//! that lists its live tickets. A ticket lives for one `ttl` from its issue, and from each heartbeat that lists it.
//!
//! So a ticket has lapsed if it is old, and the heartbeat is old, empty or absent. *Old* means that this process has watched it for `ttl`, or that its age
//! on the server's clock exceeds `ttl` plus `slack`, the tolerated error of that clock. This process then writes a *seal*: a heartbeat without live tickets.
//! The seal is a compare-and-swap, which fails if the peer has renewed meanwhile. So a successful seal proves that the tickets have lapsed.
//!
//! If the server's clock jumps ahead, a living peer can be sealed by mistake, and may go on renewing without ever seeing the seal.
//! So a seal is remembered only until the next read of the heartbeat is due.

use super::client::Reply;
use super::format::{Entry, Heartbeat};
use super::server_clock::ServerTime;
use super::store::Version;
use ipc_mutex_core::time::Moment;
use std::collections::VecDeque;
use std::time::Duration;

/// How often in one `ttl` the heartbeat is read while the peer has a suspect entry, see `Peer::is_suspect`.
const READS_PER_TTL: u32 = 5;

/// The result of the last read or write of the peer's heartbeat.
struct Reading {
    reply: Reply,
    /// When its version was first seen.
    unchanged_since: Moment,
    /// When the last request was sent whose reply showed an earlier version. The present version was written after that moment.
    written_after: Option<Moment>,
    /// `None` if it is unreadable. An absent heartbeat is an empty one.
    heartbeat: Option<Heartbeat>,
}

pub struct Peer {
    ttl: Duration,
    slack: Duration,
    /// When each new highest ticket was first seen. Tickets are issued in order, so all lower ones are older.
    sightings: VecDeque<(u64, Moment)>,
    /// The tickets up to this one were issued more than `ttl` ago.
    old: u64,
    reading: Option<Reading>,
    /// The last heartbeat that was found on the server. It still proves tickets dead after it is deleted, unless it is a seal that has been forgotten.
    verdicts: Heartbeat,
    /// The highest ticket that a seal has declared dead. It is kept apart from `verdicts`, because a later seal may cover fewer tickets.
    sealed: u64,
    last_seen: Moment,
}

impl Peer {
    pub fn new(ttl: Duration, slack: Duration, now: Moment) -> Self {
        Self {
            ttl,
            slack,
            sightings: VecDeque::new(),
            old: 0,
            reading: None,
            verdicts: Heartbeat::default(),
            sealed: 0,
            last_seen: now,
        }
    }

    /// Notes an entry of this peer, from a record that was read at `time`.
    pub fn sighted(&mut self, entry: &Entry, time: ServerTime, now: Moment) {
        self.last_seen = now;
        if self.needs_read(now) {
            self.forget_seal();
        }
        if entry.ticket > self.sightings.back().map_or(self.old, |(ticket, _)| *ticket) {
            self.sightings.push_back((entry.ticket, now));
        }
        while let Some(&(ticket, since)) = self.sightings.front()
            && now.since(since) > self.ttl
        {
            self.old = self.old.max(ticket);
            self.sightings.pop_front();
        }
        if entry.at.is_some_and(|at| time.at_least_since(at, now) > self.ttl) {
            self.old = self.old.max(entry.ticket);
        }
    }

    /// Notes the answer to a read or a seal of the heartbeat.
    pub fn heard(&mut self, reply: Reply) {
        let (unchanged_since, written_after) = match self.reading.take() {
            Some(earlier) if earlier.reply.version() == reply.version() => {
                (earlier.unchanged_since, earlier.written_after)
            }
            earlier => (reply.time.received, earlier.map(|earlier| earlier.reply.sent)),
        };
        let heartbeat = match &reply.record {
            Some(record) => Heartbeat::decode(record).inspect(|heartbeat| self.verdicts = heartbeat.clone()),
            None => Some(Heartbeat::default()),
        };
        if self.verdicts.live.is_empty() {
            self.sealed = self.sealed.max(self.verdicts.up_to);
        } else if reply.record.is_some() {
            self.forget_seal();
        }
        self.reading = Some(Reading {
            reply,
            unchanged_since,
            written_after,
            heartbeat,
        });
    }

    fn forget_seal(&mut self) {
        self.sealed = 0;
        if self.verdicts.live.is_empty() {
            self.verdicts = Heartbeat::default();
        }
    }

    pub fn is_dead(&self, ticket: u64) -> bool {
        ticket <= self.sealed || self.verdicts.proves_dead(ticket)
    }

    /// Whether the entry is *suspect*: older than half of `ttl`. A living peer should have renewed it by then, so the heartbeat is worth reading.
    pub fn is_suspect(&self, entry: &Entry, time: ServerTime, now: Moment) -> bool {
        entry.ticket <= self.old || entry.at.is_some_and(|at| time.since(at, now) > self.ttl / 2)
    }

    /// Whether the heartbeat, when it was last read, showed no renewal for more than half of `ttl`.
    pub fn is_overdue(&self) -> bool {
        let is_late =
            |reading: &Reading| reading.silence(ServerTime::since, reading.reply.time.received) > self.ttl / 2;
        self.reading.as_ref().is_some_and(is_late)
    }

    /// Whether the last reading of the heartbeat is missing, or too old at `now`. A reply that arrived after `now` counts as fresh.
    pub fn needs_read(&self, now: Moment) -> bool {
        let is_stale = |reading: &Reading| now.since(reading.reply.time.received) > self.ttl / READS_PER_TTL;
        self.reading.as_ref().is_none_or(is_stale)
    }

    /// Whether a suspect ticket calls for a read or a seal.
    pub fn is_due(&self, ticket: u64, now: Moment) -> bool {
        self.needs_read(now) || self.seal(ticket, now).is_some()
    }

    /// If `ticket` seems to have lapsed, returns the version of the heartbeat to replace, and the seal to write in its place.
    pub fn seal(&self, ticket: u64, now: Moment) -> Option<(Option<Version>, Heartbeat)> {
        let reading = self.reading.as_ref()?;
        let up_to = reading.heartbeat.as_ref()?.up_to.max(self.old);
        let has_lapsed = ticket <= self.old && reading.silence(ServerTime::at_least_since, now) > self.ttl;
        (has_lapsed && !self.is_dead(ticket)).then(|| (reading.reply.version(), Heartbeat::new(self.ttl, up_to, &[])))
    }

    /// Whether this `Peer` can be dropped.
    /// No entry of it was seen for `ttl` plus `slack`, so the server's clock alone now shows that the watched tickets are old.
    pub fn is_outdated(&self, now: Moment) -> bool {
        now.since(self.last_seen).saturating_sub(self.slack) > self.ttl
    }
}

impl Reading {
    /// How long the peer has not renewed, provided that the heartbeat still has this version.
    /// Zero if it is unreadable, and unlimited if it is empty or absent.
    fn silence(&self, age: fn(ServerTime, u64, Moment) -> Duration, now: Moment) -> Duration {
        match (&self.reply.record, &self.heartbeat) {
            (_, None) => Duration::ZERO,
            (Some(record), Some(heartbeat)) if !heartbeat.live.is_empty() => {
                let by_server = age(self.reply.time, record.written_at, now);
                let longest = self.written_after.map_or(Duration::MAX, |moment| now.since(moment));
                by_server.min(longest).max(now.since(self.unchanged_since))
            }
            _ => Duration::MAX,
        }
    }
}
