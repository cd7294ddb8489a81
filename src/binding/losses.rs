//! The reasons why holds on servers were lost. JavaScript asks here if it sees that a lease is over before its inbox has delivered the loss.

use ipc_mutex_core::error::Error;
use parking_lot::{Condvar, Mutex};
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// How long [`Losses::take`] waits for a reason.
/// A lease ends just before the runtime gives the reason, and a loop that polls the hold's signal may ask in between.
const LONGEST_WAIT: Duration = Duration::from_millis(100);
/// After a wait without a result, [`Losses::take`] does not wait again for this long. Otherwise a thread with many holds could block once for each.
const REST: Duration = Duration::from_secs(2);

/// The losses that the inbox of one environment (a JavaScript thread) has not delivered yet.
#[derive(Default)]
pub struct Losses {
    state: Mutex<State>,
    added: Condvar,
}

#[derive(Default)]
struct State {
    by_hold: HashMap<u32, Error>,
    rests_until: Option<Instant>,
}

impl Losses {
    pub fn add(&self, hold: u32, error: Error) {
        self.state.lock().by_hold.insert(hold, error);
        self.added.notify_all();
    }

    /// The inbox has delivered the loss.
    pub fn forget(&self, hold: u32) {
        self.state.lock().by_hold.remove(&hold);
    }

    /// Removes and returns the loss of a hold whose lease is over. Blocks for at most [`LONGEST_WAIT`].
    pub fn take(&self, hold: u32) -> Option<Error> {
        let now = Instant::now();
        let mut state = self.state.lock();
        if state.rests_until.is_none_or(|end| end <= now) {
            let is_missing = |state: &mut State| !state.by_hold.contains_key(&hold);
            if self
                .added
                .wait_while_for(&mut state, is_missing, LONGEST_WAIT)
                .timed_out()
            {
                state.rests_until = Some(now + REST);
            }
        }
        state.by_hold.remove(&hold)
    }
}
