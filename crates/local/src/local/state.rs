//! What the mutex of a local table guards: the words, the handles and the lock table, changed together.

use super::deliver::Stolen;
use super::handles::{Handles, Open};
use super::names::{Names, Place};
use super::stamps::{Stamp, Stamps};
use super::who::{Info, Snapshot, Tag, Who};
use super::words::{Chunk, Handle, Slot, Word, Words};
use ipc_mutex_core::attempt::Attempt;
use ipc_mutex_core::clock;
use ipc_mutex_core::ids::{LockKey, OwnerId, Ticket, Token};
use ipc_mutex_core::mode::Mode;
use ipc_mutex_core::table::{Cancelled, Grant, NotHeld, Outcome, Seen, Table};
use rustc_hash::FxBuildHasher;
use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

/// An open mutex object: where its lock's word is, and what to write there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Opened {
    pub slot: Slot,
    pub handle: Handle,
}

/// Who is in a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Shown {
    Everybody,
    /// All holders, and the first waiter of the process with this pid.
    HoldersAndWaiterOf(u32),
    FirstHolder,
}

/// The handle is not open, or the owner was never made or has gone away.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unknown;

/// Who has a lock on the fast path while nobody knows the handle in its word. Cannot happen as long as JavaScript writes
/// only handles that are open; if it does, the lock stays taken rather than being given to two.
pub(super) const NOBODY: OwnerId = OwnerId(0);

#[derive(Debug)]
pub(super) struct State {
    table: Table<Tag>,
    words: Words,
    stamps: Stamps,
    handles: Handles,
    owners: HashSet<OwnerId, FxBuildHasher>,
    last_owner: u32,
    /// From when on somebody takes locks by name.
    names: Option<Names>,
}

impl State {
    pub(super) fn new(table: Table<Tag>) -> Self {
        Self {
            table,
            words: Words::default(),
            stamps: Stamps::default(),
            handles: Handles::default(),
            owners: HashSet::default(),
            last_owner: NOBODY.0,
            names: None,
        }
    }

    pub(super) fn new_owner(&mut self) -> OwnerId {
        loop {
            self.last_owner = self.last_owner.wrapping_add(1);
            let owner = OwnerId(self.last_owner);
            if owner != NOBODY && self.owners.insert(owner) {
                return owner;
            }
        }
    }

    pub(super) fn open(&mut self, id: &str, owner: OwnerId, who: Who) -> Result<Opened, Unknown> {
        if !self.owners.contains(&owner) {
            return Err(Unknown);
        }
        let lock = self.pin(id).ok_or(Unknown)?;
        self.words.word(lock);
        let open = Open {
            lock,
            owner,
            who,
            moved: None,
        };
        let Some(handle) = self.handles.add(open) else {
            self.unpin(lock);
            return Err(Unknown);
        };
        Ok(Opened {
            slot: Slot::of(lock),
            handle,
        })
    }

    pub(super) fn request(
        &mut self,
        handle: Handle,
        mode: Mode,
        attempt: Attempt,
        cookie: u32,
        since: Option<u64>,
        label: Option<Arc<str>>,
    ) -> Result<Outcome, Unknown> {
        let open = self.handles.get(handle).ok_or(Unknown)?;
        let (lock, owner) = (open.lock, open.owner);
        let tag = open.tag(handle, cookie, since, label);
        Ok(self.ask(lock, owner, mode, attempt, tag))
    }

    pub(super) fn chunk(&self, chunk: u32) -> Option<Chunk> {
        self.words.chunk(chunk).cloned()
    }

    pub(super) fn stamps(&mut self, chunk: u32) -> Arc<[Stamp]> {
        self.stamps.chunk(chunk)
    }

    pub(super) fn owner_of(&self, handle: Handle) -> OwnerId {
        self.handles.get(handle).map_or(NOBODY, |open| open.owner)
    }

    pub(super) fn cookie(&self, ticket: Ticket) -> u32 {
        self.table.get(ticket).map_or(0, |request| request.tag.cookie)
    }

    pub(super) fn token(&self, ticket: Ticket) -> Option<Token> {
        self.table.get(ticket).and_then(|request| request.state().token())
    }

    pub(super) fn last_token(&self) -> Arc<AtomicU64> {
        self.table.last_token().clone()
    }

    pub(super) fn handles(&self) -> usize {
        self.handles.len()
    }

    pub(super) fn requests(&self) -> usize {
        self.table.requests()
    }

    pub(super) fn locks(&self) -> usize {
        self.table.locks()
    }

    // Inlined so that a request is built in its place rather than copied from call to call: a sixth of a hand-over.
    #[inline(always)]
    fn ask(&mut self, lock: LockKey, owner: OwnerId, mode: Mode, attempt: Attempt, tag: Tag) -> Outcome {
        if attempt == Attempt::Try
            && let Word::Fast(_) = Word::read(self.words.word(lock))
        {
            return Outcome::Busy;
        }
        if !self.inflate(lock) {
            return Outcome::Busy;
        }
        let outcome = self.table.request_at(lock, owner, mode, attempt, tag);
        match outcome {
            Outcome::Granted(..) | Outcome::Queued(_) => {}
            // Nobody may be there: the table is full of others' requests.
            Outcome::Busy => self.deflate_if_idle(lock),
        }
        outcome
    }

    /// Gives the lock of a handle to it, exclusively and before all who wait.
    pub(super) fn steal(
        &mut self,
        handle: Handle,
        cookie: u32,
        since: Option<u64>,
        label: Option<Arc<str>>,
        stolen: &mut Vec<Stolen>,
    ) -> Result<Outcome, Unknown> {
        let open = self.handles.get(handle).ok_or(Unknown)?;
        let (lock, owner) = (open.lock, open.owner);
        let tag = open.tag(handle, cookie, since, label);
        if !self.inflate(lock) {
            return Ok(Outcome::Busy);
        }
        let Some((ticket, token, ended)) = self.table.steal(lock, owner, tag) else {
            self.deflate_if_idle(lock);
            return Ok(Outcome::Busy);
        };
        // Its requests ask the table anew when their thread hears of the loss.
        self.words.set_line(lock, 0);
        for hold in ended {
            let by_word = self
                .handles
                .get_mut(hold.tag.handle)
                .is_some_and(|open| open.moved.take_if(|moved| *moved == hold.ticket).is_some());
            stolen.push(Stolen {
                owner: hold.owner,
                handle: hold.tag.handle,
                ticket: (!by_word).then_some(hold.ticket),
                cookie: hold.tag.cookie,
            });
        }
        Ok(Outcome::Granted(ticket, token))
    }

    pub(super) fn put_first(&mut self, ticket: Ticket) {
        self.table.put_first(ticket);
    }

    /// Whether what a handle took on the fast path is still its own.
    pub(super) fn holds(&mut self, handle: Handle) -> bool {
        let Some(Open { lock, moved, .. }) = self.handles.get(handle) else {
            return false;
        };
        moved.is_some_and(|ticket| self.table.get(ticket).is_some())
            || Word::read(self.words.word(*lock)) == Word::Fast(handle)
    }

    /// Makes everybody use the table for this lock. Whoever has it on the fast path goes on having it: false if the table has no room for that hold.
    fn inflate(&mut self, lock: LockKey) -> bool {
        // Ends: each round that fails is another thread's success in taking or freeing the lock, and the next round
        // begins with what that thread left.
        loop {
            let word = self.words.word(lock);
            match Word::read(word) {
                Word::Inflated => return true,
                Word::Free => {
                    if Word::Free.exchange(word, Word::Inflated) {
                        return true;
                    }
                }
                Word::Fast(_) if self.table.is_full() => return false,
                Word::Fast(handle) => {
                    if Word::Fast(handle).exchange(self.words.word(lock), Word::Inflated) {
                        self.move_in(lock, handle);
                        return true;
                    }
                }
            }
        }
    }

    /// What is known about a handle that stands at a lock; `None` if it is not open, or is another lock's.
    fn open_at(&self, lock: LockKey, handle: Handle) -> Option<&Open> {
        self.handles.get(handle).filter(|open| open.lock == lock)
    }

    /// Enters a hold of the fast path, which the word no longer shows, into the table.
    fn move_in(&mut self, lock: LockKey, handle: Handle) {
        let mut open = self.handles.get_mut(handle).filter(|open| open.lock == lock);
        let owner = open.as_ref().map_or(NOBODY, |open| open.owner);
        let tag = Tag {
            handle,
            cookie: 0,
            since: None,
            who: open.as_ref().map(|open| open.who.clone()).unwrap_or_default(),
        };
        let outcome = self.table.request_at(lock, owner, Mode::Exclusive, Attempt::Try, tag);
        if let (Outcome::Granted(ticket, _), Some(open)) = (outcome, &mut open) {
            open.moved = Some(ticket);
        }
    }

    /// To be called after each loss of a request: the fast path is open again when the last one is gone.
    fn deflate_if_idle(&mut self, lock: LockKey) {
        if self.table.is_idle(lock) {
            // Fails if the word is not inflated, and then there is nothing to do.
            Word::Inflated.exchange(self.words.word(lock), Word::Free);
        }
        self.forget_name(lock);
    }

    pub(super) fn release(&mut self, ticket: Ticket, owner: OwnerId, grants: &mut Vec<Grant>) -> Result<(), NotHeld> {
        let lock = self.table.get(ticket).ok_or(NotHeld)?.lock();
        let before = grants.len();
        self.table.release(ticket, owner, grants)?;
        self.date(&grants[before..]);
        self.deflate_if_idle(lock);
        Ok(())
    }

    /// The holds of these former waiters begin now.
    fn date(&mut self, grants: &[Grant]) {
        for grant in grants {
            if let Some(request) = self.table.get_mut(grant.ticket) {
                request.tag.since = Some(clock::coarse_wall_ms());
            }
        }
    }

    pub(super) fn release_fast(&mut self, handle: Handle, grants: &mut Vec<Grant>) -> Result<(), NotHeld> {
        let open = self.handles.get_mut(handle).ok_or(NotHeld)?;
        if Word::Fast(handle).exchange(self.words.word(open.lock), Word::Free) {
            return Ok(());
        }
        let ticket = open.moved.take().ok_or(NotHeld)?;
        let owner = open.owner;
        self.release(ticket, owner, grants)
    }

    pub(super) fn cancel(&mut self, ticket: Ticket, owner: OwnerId, grants: &mut Vec<Grant>) -> Cancelled<()> {
        let before = grants.len();
        let cancelled = self.table.cancel(ticket, owner, grants);
        self.date(&grants[before..]);
        match cancelled {
            // Whoever it waited for is still there, so the table keeps the lock.
            Cancelled::Withdrawn(_) => Cancelled::Withdrawn(()),
            Cancelled::AlreadyGranted => Cancelled::AlreadyGranted,
            Cancelled::Unknown => Cancelled::Unknown,
        }
    }

    pub(super) fn close(&mut self, handle: Handle, grants: &mut Vec<Grant>) -> Result<(), Unknown> {
        let lock = self.handles.get(handle).ok_or(Unknown)?.lock;
        // Nothing held is fine.
        let _ = self.release_fast(handle, grants);
        self.close_names(handle, grants);
        self.handles.remove(handle);
        self.unpin(lock);
        Ok(())
    }

    pub(super) fn owner_gone(&mut self, owner: OwnerId, grants: &mut Vec<Grant>) {
        self.owners.remove(&owner);
        self.forget_lines_of(owner);
        let before = grants.len();
        let left = self.table.owner_gone(owner, grants);
        self.date(&grants[before..]);
        for gone in &left {
            self.deflate_if_idle(gone.lock);
        }
        for (handle, open) in self.handles.remove_all_of(owner) {
            // A word that shows a handle has nobody waiting for it, so freeing it is all.
            Word::Fast(handle).exchange(self.words.word(open.lock), Word::Free);
            self.close_names(handle, grants);
            self.unpin(open.lock);
        }
    }

    /// The lines of an owner end with it. To be called while it still holds what they waited for: then nobody else has begun
    /// a line there.
    fn forget_lines_of(&mut self, owner: OwnerId) {
        for (handle, open) in self.handles.all_of(owner) {
            let moved = open.moved.and_then(|ticket| self.table.get(ticket)).is_some();
            if moved || Word::read(self.words.word(open.lock)) == Word::Fast(handle) {
                self.words.set_line(open.lock, 0);
            }
        }
    }

    pub(super) fn ticket_of(&mut self, handle: Handle) -> Option<(Ticket, Token)> {
        let lock = self.handles.get(handle)?.lock;
        if !self.table.is_full() && Word::Fast(handle).exchange(self.words.word(lock), Word::Inflated) {
            self.move_in(lock, handle);
        }
        let ticket = self.handles.get(handle)?.moved?;
        let token = self.table.get(ticket)?.state().token()?;
        Some((ticket, token))
    }

    /// New places for names that the owner of a handle takes: the number of the first one, their memory, and the buckets.
    pub(super) fn places(&mut self, handle: Handle) -> Result<(Place, Chunk, Chunk), Unknown> {
        self.handles.get(handle).ok_or(Unknown)?;
        if self.names.is_none() {
            let mut names = Names::new();
            for id in self.table.ids() {
                if let Some(lock) = self.table.key(id) {
                    names.enter(lock, id);
                    Word::Free.exchange(names.word_of(id), Word::Inflated);
                }
            }
            self.names = Some(names);
        }
        let names = self.names.as_mut().ok_or(Unknown)?;
        let (first, places) = names.add(handle);
        Ok((first, places, names.buckets().clone()))
    }

    /// Keeps a lock in the table, which decides about its name from now on. `None` if there is no room.
    fn pin(&mut self, id: &str) -> Option<LockKey> {
        let lock = self.table.pin(id)?;
        if let Some(names) = &mut self.names {
            names.enter(lock, id);
        }
        if !self.inflate_name(id) {
            self.unpin(lock);
            return None;
        }
        Some(lock)
    }

    fn unpin(&mut self, lock: LockKey) {
        self.table.unpin(lock);
        self.forget_name(lock);
    }

    /// To be called after each loss of a lock's request or pin.
    fn forget_name(&mut self, lock: LockKey) {
        if self.table.id(lock).is_none()
            && let Some(bucket) = self.names.as_mut().and_then(|names| names.leave(lock))
        {
            Word::Inflated.exchange(bucket, Word::Free);
        }
    }

    /// Makes everybody use the table for the names of this one's bucket. Whoever has one of them goes on having it: false if the table has no room.
    fn inflate_name(&mut self, name: &str) -> bool {
        // Ends for the same reason as `inflate`.
        while let Some(names) = &self.names {
            let bucket = names.word_of(name);
            match Word::read(bucket) {
                Word::Inflated => return true,
                Word::Free => {
                    if Word::Free.exchange(bucket, Word::Inflated) {
                        return true;
                    }
                }
                Word::Fast(_) if self.table.is_full() => return false,
                Word::Fast(place) => {
                    if Word::Fast(place).exchange(bucket, Word::Inflated) {
                        self.move_name_in(Place(place.0));
                        return true;
                    }
                }
            }
        }
        true
    }

    /// Enters a hold that a bucket no longer shows into the table.
    fn move_name_in(&mut self, place: Place) {
        let Some((handle, name)) = self.names.as_ref().and_then(|names| names.read(place)) else {
            return;
        };
        let Some(lock) = self.table.pin(&name) else { return };
        Word::Free.exchange(self.words.word(lock), Word::Inflated);
        let open = self.handles.get(handle);
        let tag = Tag {
            handle,
            cookie: 0,
            since: self.names.as_ref().and_then(|names| names.since(place)),
            who: open.map(|open| open.who.clone()).unwrap_or_default(),
        };
        let owner = open.map_or(NOBODY, |open| open.owner);
        let outcome = self.table.request_at(lock, owner, Mode::Exclusive, Attempt::Try, tag);
        if let Some(names) = &mut self.names {
            names.enter(lock, &name);
            if let Outcome::Granted(ticket, _) = outcome {
                names.set_moved(place, ticket);
            }
        }
        self.unpin(lock);
    }

    /// Shows the table all names that are held.
    fn inflate_names(&mut self) {
        let Some(names) = &self.names else { return };
        let held = names.buckets().iter().filter_map(|bucket| match Word::read(bucket) {
            Word::Fast(place) => names.read(Place(place.0)),
            Word::Free | Word::Inflated => None,
        });
        for (_, name) in held.collect::<Vec<_>>() {
            self.show_name(&name);
        }
    }

    /// Shows the table who holds a name, if somebody does.
    fn show_name(&mut self, name: &str) {
        let is_held = |names: &Names| matches!(Word::read(names.word_of(name)), Word::Fast(_));
        if self.names.as_ref().is_some_and(is_held) {
            // With no room in the table it stays as it is.
            let _ = self.pin(name).map(|lock| self.unpin(lock));
        }
    }

    /// Gives a hold that has moved into the table to an open handle of its lock. The place may be used again. `None` if it has ended.
    pub(super) fn convert_name(&mut self, place: Place, handle: Handle) -> Option<Ticket> {
        let ticket = self.names.as_mut()?.take_moved(place)?;
        self.table.get_mut(ticket)?.tag.handle = handle;
        Some(ticket)
    }

    /// A handle closes: frees all names that are held at its places.
    fn close_names(&mut self, handle: Handle, grants: &mut Vec<Grant>) {
        let Some(names) = &mut self.names else { return };
        for (place, moved, name) in names.remove(handle) {
            match (moved, &self.names, self.handles.get(handle)) {
                // One that has ended meanwhile needs nothing.
                (Some(ticket), _, Some(open)) => drop(self.release(ticket, open.owner, grants)),
                (None, Some(names), _) => drop(Word::Fast(Handle(place.0)).exchange(names.word_of(&name), Word::Free)),
                _ => {}
            }
        }
    }

    /// The ids of all locks that there may be something to tell of.
    pub(super) fn ids(&mut self) -> Vec<Arc<str>> {
        self.inflate_names();
        self.table.ids().cloned().collect()
    }

    /// Adds token and time to a hold that `handle` took by the word, if it has a stamp.
    fn stamp(&self, holder: &mut Info, lock: LockKey, handle: Handle) {
        if let Some((token, since)) = self.stamps.read(Slot::of(lock), handle) {
            holder.token = token;
            holder.tag.since = Some(since);
        }
    }

    pub(super) fn snapshot(&mut self, id: &str, shown: Shown) -> Snapshot {
        let (most_holders, most, waiter_of) = match shown {
            Shown::Everybody => (usize::MAX, usize::MAX, None),
            Shown::HoldersAndWaiterOf(pid) => (usize::MAX, 1, Some(pid)),
            Shown::FirstHolder => (1, 0, None),
        };
        let is_wanted = |who: &Who| waiter_of.is_none_or(|pid| pid == who.pid);
        self.show_name(id);
        let Some(lock) = self.table.key(id) else {
            return Snapshot::default();
        };
        if let Word::Fast(handle) = Word::read(self.words.word(lock)) {
            let open = self.open_at(lock, handle);
            let mut holder = Info::untold(
                open.map_or(NOBODY, |open| open.owner),
                open.map(|open| open.who.clone()).unwrap_or_default(),
            );
            let mut pending = vec![holder.clone(); self.words.line(lock).min(most)];
            pending.retain(|one| is_wanted(&one.tag.who));
            self.stamp(&mut holder, lock, handle);
            return Snapshot {
                pending,
                held: vec![holder],
            };
        }
        let info = |one: Seen<'_, Tag>| Info {
            owner: one.owner,
            ticket: Some(one.ticket),
            mode: one.mode,
            token: one.token,
            tag: one.tag.clone(),
        };
        let mut held: Vec<_> = self.table.holders(id).take(most_holders).map(info).collect();
        let waiters = self.table.waiters(id).filter(|one| is_wanted(&one.tag.who));
        let mut pending: Vec<_> = waiters.take(most).map(info).collect();
        if let [holder] = held.as_mut_slice()
            && self
                .handles
                .get(holder.tag.handle)
                .is_some_and(|open| open.moved == holder.ticket)
        {
            self.stamp(holder, lock, holder.tag.handle);
        }
        // They came before whoever made this lock use the table.
        if let (Some(holder), length @ 1..) = (held.first(), self.words.line(lock))
            && is_wanted(&holder.tag.who)
        {
            let one = Info::untold(holder.owner, holder.tag.who.clone());
            pending.splice(0..0, vec![one; length.min(most)]);
            pending.truncate(most);
        }
        Snapshot { held, pending }
    }
}

// Its words exist under loom only inside a model.
#[cfg(all(test, not(loom)))]
mod tests;
