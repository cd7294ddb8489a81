//! What a JavaScript thread has with one table: its slot, and the event that wakes it.

use super::layout::{REQUESTS, SLOT_NEWS, SLOT_SIGN};
use super::looks::Crowd;
use super::member::Member;
use super::memory::{self, Fault};
use super::news::News;
use super::places::Opened;
use super::system::Event;
use super::table::{Ask, Table, slot_at};
use super::words::Handle;
use ipc_mutex_core::attempt::Attempt;
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::ids::{Ticket, Token};
use ipc_mutex_core::mode::Mode;
use ipc_mutex_core::table::Outcome;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;

/// JavaScript gets the place of a word and a handle in one number, which has 53 bits.
const _: () = assert!(REQUESTS <= 1 << 21);

/// See [`Session::listener`].
pub struct Listener {
    event: Event,
    end: Event,
}

impl Listener {
    /// Waits until there is something to hear. `false` once the listener has been ended.
    pub fn wait(&self) -> bool {
        let ready = Event::wait(&[&self.end, &self.event], None);
        self.event.reset();
        !ready[0]
    }

    pub fn end(&self) {
        self.end.set();
    }
}

/// Ends with all that the thread has when it is dropped.
pub struct Session {
    pub member: Arc<Member>,
    pub(super) slot: u32,
    /// Is set when there is something to [hear](Self::hear).
    pub event: Event,
}

impl Session {
    pub fn join(member: Arc<Member>, thread: u32, host: &str) -> Result<Self> {
        member.sweep()?;
        let slot = member.act(0, |table, _| table.join(member.process, thread, host))?;
        let unusable = |error: std::io::Error| {
            let path = member.path();
            Error::new(Kind::Server, format!("lock table {} cannot be used", path.display())).because(error)
        };
        let event = member
            .files
            .folder
            .event(slot)
            .and_then(|event| Ok((event.try_clone()?, event)));
        let (event, to_ring) = event.map_err(|error| {
            let _ = member.act(0, |table, news| table.leave(slot, news));
            unusable(error)
        })?;
        // It may have been set for a thread that had the slot before.
        event.reset();
        member.threads.lock().insert(slot, to_ring);
        Ok(Self { member, slot, event })
    }

    /// For a thread that waits for the event in the place of this one.
    pub fn listener(&self) -> std::io::Result<Listener> {
        Ok(Listener {
            event: self.event.try_clone()?,
            end: Event::new()?,
        })
    }

    /// The words that JavaScript changes and reads itself, and what is between them.
    pub fn words(&self) -> &'static [AtomicU32] {
        &self.member.files.table.memory.all()[..REQUESTS]
    }

    /// Where the memory says whose requests are served: the [`Opened::sign`] of all its mutexes.
    pub fn sign(&self) -> Option<u32> {
        u32::try_from(slot_at(self.slot).ok()? + SLOT_SIGN).ok()
    }

    /// The words of this thread's slot, from its sign to the first entry of its news. JavaScript reads the last and then the first: with no news and the
    /// [`owner`](Self::owner)'s sign, [`hear`](Self::hear) would tell nothing. A theft enters the news, and an eviction clears the sign, before anybody else holds.
    pub fn sign_to_news(&self) -> Option<&'static [AtomicU32]> {
        let at = slot_at(self.slot).ok()?;
        self.words().get(at + SLOT_SIGN..=at + SLOT_NEWS)
    }

    /// What the memory says where a sign is, as long as the table serves this process.
    pub fn owner(&self) -> u32 {
        self.member.process.epoch
    }

    fn enter<R>(&self, caller: u32, act: impl Fn(&Table, &mut Vec<u32>) -> memory::Result<R>) -> Result<R> {
        self.member.act(caller, |table, news| {
            table.check(self.slot, self.member.process.epoch)?;
            match act(table, news) {
                // Dead processes may have filled it, for which nobody waits.
                Err(Fault::Full | Fault::NoSpace) => {
                    table.sweep(&|epoch| self.member.files.is_alive(epoch), news)?;
                    act(table, news)
                }
                result => result,
            }
        })
    }

    fn act<R>(&self, act: impl Fn(&Table, &mut Vec<u32>) -> memory::Result<R>) -> Result<(R, Vec<News>)> {
        self.enter(self.slot, |table, news| {
            let result = act(table, news)?;
            Ok((result, table.hear(self.slot, news)?))
        })
    }

    pub fn open(&self, id: &str, label: Option<&str>) -> Result<Opened> {
        self.enter(0, |table, _| table.open(id, self.slot, label))
    }

    /// Frees what the mutex has by the word of its lock.
    pub fn close(&self, handle: Handle) -> Result<Vec<News>> {
        self.act(|table, news| table.close(handle, self.slot, news))
            .map(|(_, heard)| heard)
    }

    pub fn request(&self, handle: Handle, mode: Mode, attempt: Attempt) -> Result<Outcome> {
        let member = &*self.member;
        let ask = Ask {
            handle,
            slot: self.slot,
            mode,
            attempt,
        };
        // Whoever waits hears of the deaths of those who are watched; all others find out.
        let heard = |epoch| attempt == Attempt::Wait && member.is_watched(epoch);
        let alive = |epoch| heard(epoch) || member.files.is_alive(epoch);
        let (outcome, before) = self.enter(0, |table, news| {
            // The thread's earlier requests stay ahead of this one.
            table.rejoin(self.slot, news)?;
            let answer = table.request(ask, &alive, news)?;
            let is_busy = answer.0 == Outcome::Busy;
            match is_busy && table.pass_over_for_try(handle, self.slot, clock::coarse_wall_ms(), news)? {
                true => table.request(ask, &alive, news),
                false => Ok(answer),
            }
        })?;
        if !before.is_empty() {
            member.watch(before);
        }
        Ok(outcome)
    }

    /// Ends a request, held or not. `None` if there is none any more.
    pub fn finish(&self, ticket: Ticket) -> Result<Option<Vec<News>>> {
        self.end(|table, news| table.finish(ticket, self.slot, news))
    }

    /// Ends a hold that was taken by the word and cannot be released by it. `None` if there is none any more.
    pub fn release_fast(&self, handle: Handle) -> Result<Option<Vec<News>>> {
        self.end(|table, news| table.release_fast(handle, self.slot, news))
    }

    fn end(&self, end: impl Fn(&Table, &mut Vec<u32>) -> memory::Result<bool>) -> Result<Option<Vec<News>>> {
        self.enter(self.slot, |table, news| match end(table, news)? {
            true => table.hear(self.slot, news).map(Some),
            // This grants nothing, and what else there may be has been rung for.
            false => Ok(None),
        })
    }

    /// Takes a lock from all who hold it, before all who wait.
    pub fn steal(&self, handle: Handle) -> Result<(Ticket, Vec<News>)> {
        self.act(|table, news| table.steal(handle, self.slot, news))
    }

    /// What has become of the thread's requests. Fails when the table was deleted.
    pub fn hear(&self) -> Result<Vec<News>> {
        self.act(|_, _| Ok(())).map(|(_, heard)| heard)
    }

    /// The same when the event is set.
    pub fn hear_ring(&self) -> Result<Vec<News>> {
        self.event.reset();
        let (before, heard) = self.enter(self.slot, |table, news| {
            table.rejoin(self.slot, news)?;
            let heard = table.hear(self.slot, news)?;
            // A ring without a grant is that of a thief, who is before all who wait now.
            let before = match heard.iter().any(|one| matches!(one, News::Granted(_))) {
                true => Vec::new(),
                false => table.before_all(self.slot, self.member.process.epoch)?,
            };
            Ok((before, heard))
        })?;
        self.member.watch(before);
        Ok(heard)
    }

    /// The fencing token of a hold that the thread knows of. It does not change, so the table need not be entered.
    pub fn token(&self, ticket: Ticket) -> Option<Token> {
        self.member.files.table.token_of(ticket, self.slot).ok()?
    }

    /// Whether a living process holds a lock by a request.
    pub fn is_taken(&self, handle: Handle) -> Result<bool> {
        let holder = self.enter(0, |table, _| table.holder(handle, self.slot))?;
        Ok(holder.is_some_and(|holder| self.member.files.is_alive(holder.epoch)))
    }

    /// Holders and waiters of a lock.
    pub fn snapshot(&self, handle: Handle) -> Result<Crowd> {
        self.member.sweep()?;
        self.enter(0, |table, _| table.snapshot(handle, self.slot))
    }

    /// The holders of a lock, and the first waiter of this process.
    pub fn holders(&self, handle: Handle) -> Result<Crowd> {
        self.member.sweep()?;
        self.enter(0, |table, _| table.holders(handle, self.slot))
    }

    /// The first holder of a lock. The holds of dead processes end before.
    pub fn first_holder(&self, handle: Handle) -> Result<Crowd> {
        self.member.sweep()?;
        self.enter(0, |table, _| table.first_holder(handle, self.slot))
    }

    /// Holders and waiters of all locks, with their ids.
    pub fn snapshots(&self) -> Result<Vec<(String, Crowd)>> {
        self.member.sweep()?;
        self.enter(0, |table, _| table.snapshots())
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // First, as another thread of this process may have the slot next.
        self.member.threads.lock().remove(&self.slot);
        // A table that was deleted has nothing of this thread any more.
        let _ = self.member.act(0, |table, news| table.leave(self.slot, news));
    }
}
