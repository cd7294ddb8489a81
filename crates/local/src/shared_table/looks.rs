//! What the table says without being changed.

use super::layout::*;
use super::lists::{HANDLE, PLACE, REQUEST, TEXT};
use super::memory::{Fault, Result};
use super::table::{Process, Table, holders, number, requests_of, slot_at, waiters};
use super::words::Handle;
use ipc_mutex_core::ids::{Ticket, Token};
use ipc_mutex_core::mode::{Mode, Permits};

/// How many processes a waiter watches: those that are directly before it. Those who are before them are watched by them.
const WATCHED: usize = 64;

/// A holder or waiter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Seen {
    pub mode: Mode,
    pub token: Option<Token>,
    pub host: String,
    pub pid: u32,
    pub thread: u32,
    pub label: Option<String>,
    /// Milliseconds since 1970.
    pub since: Option<u64>,
}

/// The holders and the waiters of a lock, in order.
pub type Crowd = (Vec<Seen>, Vec<Seen>);

/// The value of `REQUEST_SINCE`, see [`PERMITS`].
pub(super) fn stamp(since: u64, mode: Mode) -> u64 {
    match mode.permits() {
        Some(permits) => u64::from(PERMITS + permits.to_bits()) << 32 | u64::from((since / 1000) as u32),
        None => since,
    }
}

impl Table {
    /// The slots in use, with the epochs of their processes.
    pub(super) fn slots(&self) -> Result<Vec<(u32, u32)>> {
        let mut slots = Vec::new();
        for number in 1..=self.memory.load(SLOT_HIGH)?.min(SLOT_COUNT) {
            match self.memory.load(slot_at(number)? + SLOT_EPOCH)? {
                0 => {}
                epoch => slots.push((number, epoch)),
            }
        }
        Ok(slots)
    }

    pub(super) fn process_of(&self, slot: u32) -> Result<Process> {
        let at = slot_at(slot)?;
        Ok(Process {
            epoch: self.memory.load(at + SLOT_EPOCH)?,
            pid: self.memory.load(at + SLOT_PID)?,
            space: self.memory.load_long(at + SLOT_SPACE)?,
        })
    }

    /// The processes before a request that stands behind waiter `last`, or behind the holders if that is 0; the next ones first. What is before
    /// another wait of the process `own` is left out, because it was told of that already. The process itself is not, so that it looks at the
    /// table from time to time as long as it waits.
    pub(super) fn before(&self, place: u32, last: u32, own: u32) -> Result<Vec<Process>> {
        let lock = self.memory.record(PLACE, place)?;
        let mut processes = Vec::new();
        for (list, last) in [(waiters(lock), last), (holders(lock), self.last_holder(lock)?)] {
            let mut request = last;
            for _ in 0..REQUEST_COUNT {
                if request == 0 {
                    break;
                }
                let at = self.memory.record(REQUEST, request)?;
                let process = self.process_of(self.memory.load(at + REQUEST_SLOT)?)?;
                let is_own_wait = process.epoch == own && self.memory.load(at + REQUEST_STATE)? == WAITING;
                if is_own_wait || processes.len() >= WATCHED && !self.holds_permits(at)? {
                    return Ok(processes);
                }
                if !processes.contains(&process) {
                    processes.push(process);
                }
                request = self.memory.load(at + list.links)?;
            }
        }
        Ok(processes)
    }

    /// The death of any such holder may let a waiter in, so all are watched.
    fn holds_permits(&self, at: usize) -> Result<bool> {
        Ok(self.memory.load(at + REQUEST_STATE)? != WAITING && self.permits(at)?.is_some())
    }

    fn permits(&self, at: usize) -> Result<Option<Permits>> {
        let bits = self.memory.load(at + REQUEST_SINCE + 1)?.checked_sub(PERMITS);
        Ok(bits.and_then(Permits::from_bits))
    }

    fn last_holder(&self, lock: usize) -> Result<u32> {
        self.memory.load(holders(lock).ends + 1)
    }

    /// The process of the last request that holds the lock for which a mutex is open.
    pub fn holder(&self, handle: Handle, slot: u32) -> Result<Option<Process>> {
        let memory = &self.memory;
        let lock = memory.record(PLACE, memory.load(self.own(handle, slot)? + HANDLE_PLACE)?)?;
        match self.last_holder(lock)? {
            0 => Ok(None),
            request => self
                .process_of(memory.load(memory.record(REQUEST, request)? + REQUEST_SLOT)?)
                .map(Some),
        }
    }

    /// The processes before all that a slot waits for.
    pub fn before_all(&self, slot: u32, own: u32) -> Result<Vec<Process>> {
        let mut all = Vec::new();
        for request in self.memory.members(requests_of(slot_at(slot)?))? {
            let at = self.memory.record(REQUEST, request)?;
            if self.memory.load(at + REQUEST_STATE)? == WAITING {
                let last = self.memory.load(at + REQUEST_IN_PLACE)?;
                all.extend(self.before(self.memory.load(at + REQUEST_PLACE)?, last, own)?);
            }
        }
        Ok(all)
    }

    /// Where the record of a slot's request is, if there is one.
    pub(super) fn find_request(&self, ticket: Ticket, slot: u32) -> Result<Option<usize>> {
        let Ok(at) = self.memory.record(REQUEST, number(ticket)?) else {
            return Ok(None);
        };
        let is_current = self.memory.load(at + REQUEST_GENERATION)? == ticket.generation();
        Ok((is_current && slot != 0 && self.memory.load(at + REQUEST_SLOT)? == slot).then_some(at))
    }

    /// The last token of a request, also of one that was stolen since.
    pub fn token_of(&self, ticket: Ticket, slot: u32) -> Result<Option<Token>> {
        match self.find_request(ticket, slot)? {
            Some(at) => self.token(at),
            None => Ok(None),
        }
    }

    /// Holders and waiters of the lock that a mutex is open for, in order.
    pub fn snapshot(&self, handle: Handle, slot: u32) -> Result<Crowd> {
        self.snapshot_at(self.memory.load(self.own(handle, slot)? + HANDLE_PLACE)?)
    }

    /// The holders of that lock, and the first waiter of the slot's process.
    pub fn holders(&self, handle: Handle, slot: u32) -> Result<Crowd> {
        let at = self.inflated(self.memory.load(self.own(handle, slot)? + HANDLE_PLACE)?)?;
        let (held, own) = (
            self.all_seen(self.memory.members(holders(at))?)?,
            self.process_of(slot)?,
        );
        let first_own = self.memory.find_member(waiters(at), |request| {
            let slot = self.memory.load(self.memory.record(REQUEST, request)? + REQUEST_SLOT)?;
            Ok(self.process_of(slot)?.pid == own.pid)
        })?;
        Ok((held, self.all_seen(Vec::from_iter(first_own))?))
    }

    /// The first holder of that lock, and no waiter.
    pub fn first_holder(&self, handle: Handle, slot: u32) -> Result<Crowd> {
        let at = self.inflated(self.memory.load(self.own(handle, slot)? + HANDLE_PLACE)?)?;
        let first = self.memory.find_member(holders(at), |_| Ok(true))?;
        Ok((self.all_seen(Vec::from_iter(first))?, Vec::new()))
    }

    /// Holders and waiters of all locks that are held or waited for, with their ids.
    pub fn snapshots(&self) -> Result<Vec<(String, Crowd)>> {
        let (mut all, mut count) = (Vec::new(), 0);
        for place in self.places()? {
            let seen = self.snapshot_at(place)?;
            count += seen.0.len() + seen.1.len();
            if count > REQUEST_COUNT as usize {
                return Err(Fault::Damaged);
            }
            if !seen.0.is_empty() || !seen.1.is_empty() {
                all.push((self.id(self.memory.record(PLACE, place)?)?, seen));
            }
        }
        Ok(all)
    }

    fn snapshot_at(&self, place: u32) -> Result<Crowd> {
        let at = self.inflated(place)?;
        let seen = |list| self.all_seen(self.memory.members(list)?);
        Ok((seen(holders(at))?, seen(waiters(at))?))
    }

    /// Where the record of a lock is. A hold by the word has no token before it is in the table, so this moves it there.
    fn inflated(&self, place: u32) -> Result<usize> {
        if self.holder_by_word(place)?.is_some() {
            self.inflate(place)?;
        }
        self.memory.record(PLACE, place)
    }

    fn all_seen(&self, requests: Vec<u32>) -> Result<Vec<Seen>> {
        requests.into_iter().map(|request| self.seen(request)).collect()
    }

    fn seen(&self, request: u32) -> Result<Seen> {
        let memory = &self.memory;
        let at = memory.record(REQUEST, request)?;
        let slot = slot_at(memory.load(at + REQUEST_SLOT)?)?;
        let label = match memory.load(memory.record(HANDLE, memory.load(at + REQUEST_HANDLE)?)? + HANDLE_LABEL)? {
            0 => None,
            text => Some(memory.load_text(memory.record(TEXT, text)?, TEXT_BYTES)?),
        };
        Ok(Seen {
            mode: self.mode(at)?,
            token: self.token(at)?,
            host: memory.load_text(slot + SLOT_HOST, HOST_BYTES)?,
            pid: memory.load(slot + SLOT_PID)?,
            thread: memory.load(slot + SLOT_THREAD)?,
            label,
            since: Some(self.since(at)?).filter(|since| *since != 0),
        })
    }

    /// When a request was made or granted, in milliseconds since 1970. 0 if that is not known.
    pub(super) fn since(&self, at: usize) -> Result<u64> {
        match self.permits(at)? {
            Some(_) => Ok(u64::from(self.memory.load(at + REQUEST_SINCE)?) * 1000),
            None => self.memory.load_long(at + REQUEST_SINCE),
        }
    }

    /// Whether a request waits outside its lock, because its process was stopped when its turn came.
    pub(super) fn is_passed_over(&self, at: usize) -> Result<bool> {
        Ok(self.memory.load(at + REQUEST_STATE)? == STOLEN && self.memory.load_long(at + REQUEST_TOKEN)? == 0)
    }

    pub(super) fn mode(&self, at: usize) -> Result<Mode> {
        match self.memory.load(at + REQUEST_MODE)? {
            SHARED => Ok(Mode::Shared),
            EXCLUSIVE => Ok(self.permits(at)?.map_or(Mode::Exclusive, Mode::Permits)),
            _ => Err(Fault::Damaged),
        }
    }

    fn token(&self, at: usize) -> Result<Option<Token>> {
        match self.memory.load(at + REQUEST_STATE)? {
            WAITING => Ok(None),
            _ => Ok(Some(Token(self.memory.load_long(at + REQUEST_TOKEN)?))),
        }
    }
}
