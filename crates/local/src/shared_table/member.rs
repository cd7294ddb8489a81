//! What a process has with one table: its files and its life, which all its threads use.
//!
//! Known limits:
//!
//! - A deleted table stays mapped until the process ends, with about 0.4 MB.
//! - A child that was forked without `exec`, which Node.js never does, keeps its parent's locks after the parent's death.
//! - A program that reads a `wake-` file delays grants until 2 s after that program has ended. A process whose `wake-` file is deleted loses its
//!   holds within 2 s.
//! - A root process that becomes another user may be unable to wake others. Waiters then notice their grant up to 2 s late, and robbed holders notice
//!   at their next call. Its open mutexes fail with `ERR_SERVER` if root's table is deleted.

use super::files::{self, Files};
use super::keeper;
use super::memory::{self, Fault};
use super::mutex::Inside;
use super::system::{self, Event};
use super::table::{Alive, Process, Table};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Condition, Error, Kind, Result};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// How many events of other threads are kept open.
const EVENTS: usize = 256;

/// This process as a member of a table, until the table is deleted.
pub struct Member {
    pub(super) files: Files,
    pub(super) process: Process,
    /// The events of this process's threads, by slot.
    pub(super) threads: Mutex<HashMap<u32, Event>>,
    /// Those of others; never empty, as this process may have no descriptor left when it has to wake somebody.
    events: Mutex<HashMap<u32, Event>>,
    /// The processes whose death the keeper hears of, by epoch. Whoever locks this does not enter the table meanwhile, but may be there already.
    pub(super) watched: Mutex<HashMap<u32, Process>>,
    /// Wakes the keeper.
    pub(super) alarm: Event,
    is_lost: AtomicBool,
}

impl Member {
    /// Joins the table of a folder, which by default is that of this process's user.
    pub fn join(folder: Option<&Path>) -> Result<Arc<Self>> {
        let unusable = |error| Error::new(Kind::Server, "cannot start a thread for lpm: locks").because(error);
        // First, so that the lookup of the user has all free descriptors.
        let chosen = files::choose_folder(folder)?;
        // Before the table, whose memory is not given back.
        let alarm = Event::new().map_err(unusable)?;
        let spare = alarm.try_clone().map_err(unusable)?;
        let keeper = keeper::start().map_err(unusable)?;
        let files = files::open(&chosen, folder.is_some())?;
        let process = Process {
            epoch: files.epoch,
            pid: std::process::id(),
            space: system::pid_space(),
        };
        let member = Arc::new(Self {
            files,
            process,
            threads: Mutex::default(),
            events: Mutex::new(HashMap::from([(0, spare)])),
            watched: Mutex::default(),
            alarm,
            is_lost: AtomicBool::new(false),
        });
        let _ = keeper.send(Arc::clone(&member));
        Ok(member)
    }

    /// The path of the table.
    pub fn path(&self) -> PathBuf {
        self.files.path()
    }

    /// Whether the table was deleted, or an event by which others wake this process, so that it has nothing any more. Looks at the folder.
    pub fn is_lost(&self) -> bool {
        let is_in_order = || self.files.are_in_place() && !self.threads.lock().values().any(Event::is_deleted);
        if !(self.is_lost.load(Ordering::SeqCst) || is_in_order()) {
            self.lose();
        }
        self.is_lost.load(Ordering::SeqCst)
    }

    /// Ends all that this process has here, because others begin a new table in the folder.
    fn lose(&self) {
        if self.is_lost.swap(true, Ordering::SeqCst) {
            return;
        }
        for slot in self.threads.lock().keys() {
            // Nobody believes from now on in what is taken by a word.
            self.files.table.cut_off(*slot, self.process.epoch);
        }
        self.ring_all();
        // Whoever still sees the table by another path takes this process for dead, so none of its threads may be inside.
        let _inside = self.enter();
        self.files.end_life();
    }

    /// Wakes all threads of this process. `false` if there are none.
    pub(super) fn ring_all(&self) -> bool {
        let threads = self.threads.lock();
        threads.values().for_each(Event::set);
        !threads.is_empty()
    }

    fn enter(&self) -> Inside {
        Inside::enter(self.files.table.memory.mutex(), self.process.epoch, &|epoch| {
            self.files.is_alive(epoch)
        })
    }

    /// Enters the table, undoes what a dead process has left there, and does something. Afterwards all threads hear that have news, but
    /// for `caller`, if this succeeds.
    pub(super) fn act<R>(
        &self,
        caller: u32,
        act: impl FnOnce(&Table, &mut Vec<u32>) -> memory::Result<R>,
    ) -> Result<R> {
        let mut news = Vec::new();
        let result = {
            let _inside = self.enter();
            let Files { table, .. } = &self.files;
            // Nothing is left in the memory of a table that was cut off. The keeper hears of all other ends.
            let is_there = !self.is_lost.load(Ordering::SeqCst) && table.is_formatted();
            is_there.then(|| table.memory.roll_back().and_then(|()| act(table, &mut news)))
        };
        let result = result.unwrap_or(Err(Fault::Damaged));
        news.sort_unstable();
        news.dedup();
        for slot in news.into_iter().filter(|slot| *slot != caller || result.is_err()) {
            self.ring(slot);
        }
        result.map_err(|fault| {
            if self.is_lost() {
                self.deleted()
            } else {
                self.failure(fault)
            }
        })
    }

    pub(super) fn ring(&self, slot: u32) {
        if let Some(event) = self.threads.lock().get(&slot) {
            return event.set();
        }
        let mut events = self.events.lock();
        // That of an earlier thread in this slot may have been deleted.
        if events.get(&slot).is_none_or(Event::is_deleted) {
            let mut event = self.files.folder.event(slot);
            if event.is_err() || events.len() >= EVENTS {
                events.clear();
                event = event.or_else(|_| self.files.folder.event(slot));
            }
            events.extend(event.map(|event| (slot, event)));
        }
        if let Some(event) = events.get(&slot) {
            event.set();
        }
    }

    /// Whether the keeper hears of this process's death.
    pub(super) fn is_watched(&self, epoch: u32) -> bool {
        self.watched.lock().contains_key(&epoch)
    }

    /// Lets the keeper watch these processes.
    pub(super) fn watch(&self, processes: Vec<Process>) {
        let mut watched = self.watched.lock();
        let before = watched.len();
        watched.extend(processes.into_iter().map(|process| (process.epoch, process)));
        if watched.len() > before {
            self.alarm.set();
        }
    }

    /// Ends what dead processes have that were watched, passes over stopped ones, and watches those for which the threads of this process wait now.
    pub(super) fn check(&self) -> Result<()> {
        self.act(0, |table: &Table, news| {
            let mut watched = self.watched.lock();
            let alive: Alive = &|epoch| self.files.is_alive(epoch);
            for epoch in watched.keys().filter(|epoch| !alive(**epoch)) {
                table.gone(*epoch, news)?;
            }
            watched.clear();
            // As the table has them: another thread may have come and begun to wait a moment ago.
            let slots = table.slots()?.into_iter();
            for (slot, _) in slots.filter(|(_, epoch)| *epoch == self.process.epoch) {
                let now = clock::coarse_wall_ms();
                table.catch_up(slot, news)?;
                table.pass_over_for_waiters(slot, now, news)?;
                let before = table.before_all(slot, self.process.epoch)?;
                watched.extend(before.into_iter().map(|process| (process.epoch, process)));
                // Whoever granted something may have died before it could ring.
                if table.has_news(slot)? {
                    table.note_running(slot, now)?;
                    news.push(slot);
                    // Until it has heard: another program may reset its event.
                    watched.insert(self.process.epoch, self.process);
                }
            }
            Ok(())
        })
    }

    /// Ends all that dead processes have. Who they are is found out outside of the table: with hundreds of processes, that takes milliseconds.
    pub(super) fn sweep(&self) -> Result<()> {
        let mut dead = self.act(0, |table, _| table.slots())?;
        dead.dedup_by_key(|(_, epoch)| *epoch);
        dead.retain(|(_, epoch)| !self.files.is_alive(*epoch));
        for (_, epoch) in dead {
            self.act(0, |table, news| table.gone(epoch, news))?;
        }
        Ok(())
    }

    /// Ends all that the threads of a process have, which lives. They find out with their next calls.
    pub fn evict(&self, pid: u32) -> Result<()> {
        self.act(0, |table, news| table.evict(pid, self.process.space, news))
    }

    pub(super) fn deleted(&self) -> Error {
        let path = self.files.path();
        Error::new(
            Kind::LockLost,
            format!("lock table {} was deleted or could not be written", path.display()),
        )
    }

    fn failure(&self, fault: Fault) -> Error {
        let path = self.files.path();
        let path = path.display();
        let message = match fault {
            Fault::Evicted => {
                let message = "the connection to the cluster primary was closed, which ends all its locks";
                return Error::new(Kind::Primary, message);
            }
            Fault::Damaged => format!("lock table {path} is damaged: end all processes that use it"),
            Fault::Full => format!("lock table {path} is full"),
            Fault::NoSpace => {
                let message = format!("no space left on the device of lock table {path}");
                return Error::new(Kind::Server, message).with_condition(Condition::NoRoom);
            }
        };
        Error::new(Kind::Server, message)
    }
}
