//! Keeps the calls of a process in order where the gate does not: thieves and queries have no place in it.
//!
//! Messages overtake each other on their way to a server, and some asks need more of them than others. So such a call waits until the server has
//! answered the asks before it, be it with a place in the queue.

use super::entry::Entry;
use super::request::{Phase, Request};
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

impl Entry {
    /// Resolves when those of `others` that began to ask before `moment` have had their first answer. The time of each counts from its own beginning.
    pub async fn answered(&self, mut others: Vec<Rc<Request>>, moment: Instant) {
        others.retain(|other| {
            other.phase.get() == Phase::Asking && other.entered.get() < moment && !other.ask.is_answered()
        });
        for other in others {
            let deadline = other.entered.get() + self.patience();
            let _ = timeout_at(deadline, other.ask.first_answer()).await;
        }
    }

    /// Resolves when the server shows all that was asked of the `current` requests: those that leave are gone, and whoever got their turn is there.
    pub async fn caught_up(&self, current: impl Fn() -> Vec<Rc<Request>>) {
        let both = async {
            let mut leaving = current();
            leaving.retain(|request| request.phase.get() == Phase::Leaving || request.stopped.is_set());
            for request in leaving {
                request.finished.wait().await;
            }
            self.answered(current(), Instant::now()).await;
        };
        let _ = timeout(self.patience(), both).await;
    }

    /// An exchange that hangs must not stop the thief or the query that is meant to deal with it.
    fn patience(&self) -> Duration {
        self.server.options.connect_timeout / 4
    }
}
