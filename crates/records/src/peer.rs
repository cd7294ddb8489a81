//! What this process knows of another one's tickets. No I/O and no clock.
//!
//! A ticket lives for one `ttl` from its issue, and from each heartbeat that lists it. So a ticket has lapsed if it is old, and the heartbeat is old,
//! empty or absent. *Old* means watched here for `ttl`, or older than `ttl` and the slack on the server's clock. A seal makes the verdict final,
//! because its swap fails if a renewal has come between.
//!
//! A step of the server's clock can make a seal wrong, and its owner may never see it. So the verdict of a seal is kept only briefly.

use super::client::Reply;
use super::format::{Entry, Heartbeat};
use super::server_clock::ServerTime;
use super::store::Version;
use ipc_mutex_core::time::Moment;
use std::collections::VecDeque;
use std::time::Duration;

/// How often a suspect's heartbeat is read in one `ttl`.
const READS_PER_TTL: u32 = 5;

/// The stored heartbeat at the last exchange.
struct Reading {
    reply: Reply,
    /// When its version was first seen.
    unchanged_since: Moment,
    /// When the last exchange left that showed another version.
    written_after: Option<Moment>,
    /// `None` if it is unreadable. An absent heartbeat is an empty one.
    heartbeat: Option<Heartbeat>,
}

pub struct Peer {
    ttl: Duration,
    slack: Duration,
    /// When each new highest ticket was first seen. Tickets are issued in order, so all lower ones are older.
    sightings: VecDeque<(u64, Moment)>,
    /// The tickets up to this one are old.
    old: u64,
    reading: Option<Reading>,
    /// The last heartbeat that was present. Its verdicts outlast its deletion.
    verdicts: Heartbeat,
    /// The tickets up to this one are dead. A later seal may cover fewer.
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

    /// Whether the entry is old enough for a heartbeat to list it.
    pub fn is_suspect(&self, entry: &Entry, time: ServerTime, now: Moment) -> bool {
        entry.ticket <= self.old || entry.at.is_some_and(|at| time.since(at, now) > self.ttl / 2)
    }

    /// Whether the heartbeat was late when it was last read.
    pub fn is_overdue(&self) -> bool {
        let is_late =
            |reading: &Reading| reading.silence(ServerTime::since, reading.reply.time.received) > self.ttl / 2;
        self.reading.as_ref().is_some_and(is_late)
    }

    /// Whether the heartbeat of a suspect is to be read at `now`. An exchange that has ended since then will do.
    pub fn needs_read(&self, now: Moment) -> bool {
        let is_stale = |reading: &Reading| now.since(reading.reply.time.received) > self.ttl / READS_PER_TTL;
        self.reading.as_ref().is_none_or(is_stale)
    }

    /// Whether a suspect ticket calls for a read or a seal.
    pub fn is_due(&self, ticket: u64, now: Moment) -> bool {
        self.needs_read(now) || self.seal(ticket, now).is_some()
    }

    /// If `ticket` seems to have lapsed: the version to replace, and the seal.
    pub fn seal(&self, ticket: u64, now: Moment) -> Option<(Option<Version>, Heartbeat)> {
        let reading = self.reading.as_ref()?;
        let up_to = reading.heartbeat.as_ref()?.up_to.max(self.old);
        let has_lapsed = ticket <= self.old && reading.silence(ServerTime::at_least_since, now) > self.ttl;
        (has_lapsed && !self.is_dead(ticket)).then(|| (reading.reply.version(), Heartbeat::new(self.ttl, up_to, &[])))
    }

    /// Whether the server's clock now tells as much as these observations.
    pub fn is_outdated(&self, now: Moment) -> bool {
        now.since(self.last_seen).saturating_sub(self.slack) > self.ttl
    }
}

impl Reading {
    /// For how long no ticket was renewed, provided that the version is still the same.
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
