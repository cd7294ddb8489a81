//! Mapped memory, the lives of processes and futexes, as loom can follow them.

use super::layout::*;
use super::mutex::SLEEPERS;
use loom::cell::UnsafeCell;
use loom::sync::{Condvar, Mutex, atomic};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A word of the table. There are too many for loom, so only those of [`System::contend`] are its atomics. For all others it checks that the table's
/// mutex orders every access.
pub struct AtomicU32(pub Cell<u32>);

pub struct System {
    pub words: &'static [AtomicU32],
    contended: RefCell<Vec<(&'static AtomicU32, Rc<atomic::AtomicU32>)>>,
    guarded: UnsafeCell<()>,
    /// A bit for each epoch.
    dead: atomic::AtomicU32,
    futex: (Mutex<()>, Condvar),
}

std::thread_local! {
    /// Loom runs all its threads on one of the system.
    static SYSTEM: RefCell<Option<Rc<System>>> = const { RefCell::new(None) };
    static MEMORY: &'static [AtomicU32] = Vec::from_iter((0..WORDS).map(|_| AtomicU32(Cell::new(0)))).leak();
}

fn system() -> Rc<System> {
    SYSTEM.with_borrow(|system| system.clone().unwrap())
}

impl System {
    /// Runs one interleaving on memory that is zero.
    pub fn run(run: impl FnOnce(Rc<Self>)) {
        let words = MEMORY.with(|words| *words);
        // As far as a few processes with one lock get.
        for first in [0, UNDO, SLOTS, PLACES, REQUESTS, HANDLES] {
            words[first..first + 256].iter().for_each(|word| word.0.set(0));
        }
        words[BUCKETS..][..BUCKET_COUNT].iter().for_each(|word| word.0.set(0));
        let system = Rc::new(Self {
            words,
            contended: RefCell::default(),
            guarded: UnsafeCell::new(()),
            dead: atomic::AtomicU32::new(0),
            futex: (Mutex::new(()), Condvar::new()),
        });
        system.contend(MUTEX);
        SYSTEM.set(Some(system.clone()));
        run(system);
        SYSTEM.set(None);
    }

    /// From now on this word is used without the table's mutex.
    pub fn contend(&self, at: usize) {
        let word = &self.words[at];
        let atomic = Rc::new(atomic::AtomicU32::new(word.0.get()));
        self.contended.borrow_mut().push((word, atomic));
    }

    pub fn is_alive(&self, epoch: u32) -> bool {
        self.dead.load(Ordering::Acquire) & 1 << epoch == 0
    }

    pub fn kill(&self, epoch: u32) {
        self.dead.fetch_or(1 << epoch, Ordering::Release);
        // In the place of the time limit of those who sleep.
        let _futex = self.futex.0.lock().unwrap();
        self.futex.1.notify_all();
    }
}

impl AtomicU32 {
    fn atomic(&self) -> Option<Rc<atomic::AtomicU32>> {
        let system = system();
        let contended = system.contended.borrow();
        let found = contended.iter().find(|(word, _)| std::ptr::eq(*word, self));
        if found.is_none() {
            system.guarded.with_mut(|_| ());
        }
        found.map(|(_, atomic)| atomic.clone())
    }

    pub fn load(&self, order: Ordering) -> u32 {
        self.atomic().map_or(self.0.get(), |atomic| atomic.load(order))
    }

    pub fn store(&self, value: u32, order: Ordering) {
        match self.atomic() {
            Some(atomic) => atomic.store(value, order),
            None => self.0.set(value),
        }
    }

    pub fn compare_exchange(&self, from: u32, to: u32, success: Ordering, failure: Ordering) -> Result<u32, u32> {
        let atomic = self.atomic().expect("a word that the mutex guards needs no exchange");
        atomic.compare_exchange(from, to, success, failure)
    }
}

/// Has no time limit as long as the owner lives, so that a wake-up that is lost shows as a deadlock.
pub fn sleep_on(word: &AtomicU32, seen: u32, _: Duration) {
    let system = system();
    let futex = system.futex.0.lock().unwrap();
    if word.atomic().unwrap().fetch_or(0, Ordering::Relaxed) == seen && system.is_alive(seen & !SLEEPERS) {
        drop(system.futex.1.wait(futex).unwrap());
    }
}

pub fn wake_one(_: &AtomicU32) {
    let system = system();
    let _futex = system.futex.0.lock().unwrap();
    system.futex.1.notify_one();
}
