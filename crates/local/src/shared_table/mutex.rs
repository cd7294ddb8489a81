//! The table's mutex: a word of the table with the epoch of the process that is inside. If that process has died, the next one takes its place.

use super::table::Alive;
use super::{AtomicU32, system};
use std::hint::spin_loop;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

/// Says that others sleep until the word changes. No epoch has this bit.
pub const SLEEPERS: u32 = 1 << 31;
/// How often the word is looked at before the system is asked. Changes of the table take less time.
const SPINS: u32 = if cfg!(loom) { 1 } else { 100 };
/// How long to sleep before the owner's life is looked at again.
const PAUSE: Duration = Duration::from_millis(2);
/// Each further sleep is twice as long, up to this: hundreds who look often would leave the owner no processor.
const LONGEST_PAUSE: Duration = Duration::from_millis(128);

/// This process is inside, until this is dropped.
pub struct Inside {
    word: &'static AtomicU32,
    epoch: u32,
}

impl Inside {
    /// Waits until the table is this process's.
    pub fn enter(word: &'static AtomicU32, epoch: u32, alive: Alive) -> Self {
        let take = |from: u32, to: u32| word.compare_exchange(from, to, SeqCst, SeqCst).is_ok();
        for _ in 0..SPINS {
            if take(0, epoch) {
                return Self { word, epoch };
            }
            spin_loop();
        }
        let mut pause = PAUSE;
        loop {
            let seen = word.load(SeqCst);
            // Others may sleep, whoever was woken.
            let is_free = seen == 0 || !alive(seen & !SLEEPERS);
            if is_free {
                // Epochs are not used again, so it is still the dead one's.
                if take(seen, epoch | SLEEPERS) {
                    return Self { word, epoch };
                }
            } else if seen & SLEEPERS != 0 || take(seen, seen | SLEEPERS) {
                system::sleep_on(word, seen | SLEEPERS, pause);
                pause = LONGEST_PAUSE.min(2 * pause);
            }
        }
    }
}

impl Drop for Inside {
    fn drop(&mut self) {
        // A process that has left the table because its path leads elsewhere counts as dead, so another one may be inside by now.
        let mut seen = self.word.load(SeqCst);
        while seen & !SLEEPERS == self.epoch {
            match self.word.compare_exchange(seen, 0, SeqCst, SeqCst) {
                Ok(_) if seen & SLEEPERS != 0 => return system::wake_one(self.word),
                Ok(_) => return,
                Err(now) => seen = now,
            }
        }
    }
}
