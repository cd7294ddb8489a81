//! Passes over the waiters of a stopped process, so that they do not block a lock that nobody uses.
//!
//! A thread begins its work only after it has heard of its grant, which it does inside the table's mutex. Until then, another process can safely take
//! the grant back. It does so if the grant is [`PATIENCE_MS`] old, and the owner's [keeper](super::keeper) has not run for as long. So a process whose
//! event loop is blocked keeps its grant. Exclusion depends on neither time.
//!
//! A request that was passed over leaves the lock, and stands at the front of its slot's news. It is stored as [`STOLEN`] with the token 0, so a process
//! of any release can end it. Its own thread puts it back at the end of the queue.

use super::layout::*;
use super::lists::{PLACE, REQUEST};
use super::memory::{Fault, Result};
use super::table::{Table, holders, news_of, requests_of, slot_at, waiters};
use super::words::Handle;
use std::collections::BTreeSet;

/// Twice the longest pause of a keeper.
pub const PATIENCE_MS: u64 = 4000;

impl Table {
    /// Shows that the process of a slot runs, although its thread has not heard its news. `now` is the wall clock in milliseconds, here and below.
    pub fn note_running(&self, slot: u32, now: u64) -> Result<()> {
        let at = slot_at(slot)?;
        self.memory.change(|| self.memory.store_long(at + SLOT_RAN_AT, now))
    }

    /// Passes over stopped processes at each lock for which a slot waits.
    pub fn pass_over_for_waiters(&self, slot: u32, now: u64, news: &mut Vec<u32>) -> Result<()> {
        let memory = &self.memory;
        let mut places = BTreeSet::new();
        for request in memory.members(requests_of(slot_at(slot)?))? {
            let at = memory.record(REQUEST, request)?;
            if memory.load(at + REQUEST_STATE)? == WAITING {
                places.insert(memory.load(at + REQUEST_PLACE)?);
            }
        }
        for place in places {
            self.pass_over(place, slot, now, news)?;
        }
        Ok(())
    }

    /// The same at the lock of an open mutex. Returns whether a process was passed over.
    pub fn pass_over_for_try(&self, handle: Handle, slot: u32, now: u64, news: &mut Vec<u32>) -> Result<bool> {
        let place = self.memory.load(self.own(handle, slot)? + HANDLE_PLACE)?;
        self.pass_over(place, slot, now, news)
    }

    fn pass_over(&self, place: u32, caller: u32, now: u64, news: &mut Vec<u32>) -> Result<bool> {
        let memory = &self.memory;
        let (lock, own) = (memory.record(PLACE, place)?, self.process_of(caller)?.epoch);
        let mut stopped = BTreeSet::new();
        for request in memory.members(holders(lock))? {
            stopped.extend(self.stopped_process(request, now)?.filter(|epoch| *epoch != own));
        }
        if stopped.is_empty() {
            return Ok(false);
        }
        // The waiters leave first, so that none of them is granted. Each goes to the front of the news, so this order keeps that of the queue.
        for list in [waiters(lock), holders(lock)] {
            for request in memory.members(list)?.into_iter().rev() {
                let at = memory.record(REQUEST, request)?;
                let slot = memory.load(at + REQUEST_SLOT)?;
                if memory.load(at + REQUEST_STATE)? != HELD && stopped.contains(&self.process_of(slot)?.epoch) {
                    self.set_aside(request, news)?;
                }
            }
        }
        self.promote(place, news)?;
        self.deflate(place)?;
        Ok(true)
    }

    /// The epoch of a holder's process, if that process was stopped before it could hear of the grant.
    fn stopped_process(&self, request: u32, now: u64) -> Result<Option<u32>> {
        let memory = &self.memory;
        let at = memory.record(REQUEST, request)?;
        if memory.load(at + REQUEST_STATE)? != GRANTED {
            return Ok(None);
        }
        let slot = slot_at(memory.load(at + REQUEST_SLOT)?)?;
        let epoch = memory.load(slot + SLOT_EPOCH)?;
        // A time in the future counts too, because the clock may have been set back.
        let is_long_ago = |time: u64| now.abs_diff(time) >= PATIENCE_MS;
        let is_stopped = is_long_ago(self.since(at)?) && is_long_ago(memory.load_long(slot + SLOT_RAN_AT)?);
        Ok(is_stopped.then_some(epoch))
    }

    /// Takes a waiter, or a holder that has not heard of its grant, out of its lock.
    fn set_aside(&self, request: u32, news: &mut Vec<u32>) -> Result<()> {
        let memory = &self.memory;
        let at = memory.record(REQUEST, request)?;
        let (slot, place) = (memory.load(at + REQUEST_SLOT)?, memory.load(at + REQUEST_PLACE)?);
        let (lock, unheard) = (memory.record(PLACE, place)?, news_of(slot_at(slot)?));
        memory.change(|| {
            let was_granted = memory.load(at + REQUEST_STATE)? == GRANTED;
            if was_granted {
                memory.remove(holders(lock), request)?;
                memory.remove(unheard, request)?;
            } else {
                memory.remove(waiters(lock), request)?;
            }
            memory.store(at + REQUEST_STATE, STOLEN)?;
            memory.store_long(at + REQUEST_TOKEN, 0)?;
            memory.push_front(unheard, request)?;
            news.push(slot);
            // In the same change, so that the lock never has waiters and no holder.
            if was_granted {
                self.grant_some(place, news)?;
            }
            Ok(())
        })
    }

    /// Puts the requests of a slot that were passed over back into their queues, in their order.
    pub fn rejoin(&self, slot: u32, news: &mut Vec<u32>) -> Result<()> {
        let memory = &self.memory;
        let unheard = news_of(slot_at(slot)?);
        while let request @ 1.. = memory.load(unheard.ends)? {
            let at = memory.record(REQUEST, request)?;
            if !self.is_passed_over(at)? {
                break;
            }
            let place = memory.load(at + REQUEST_PLACE)?;
            match self.inflate(place) {
                // There is no record for the holder of the word. The keeper rings again, because the slot still has news.
                Err(Fault::Full | Fault::NoSpace) => break,
                inflated => inflated?,
            }
            memory.change(|| {
                memory.remove(unheard, request)?;
                memory.store(at + REQUEST_STATE, WAITING)?;
                memory.push_back(waiters(memory.record(PLACE, place)?), request)?;
                self.grant_some(place, news)
            })?;
        }
        Ok(())
    }
}
