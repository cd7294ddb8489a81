//! Keeps the calls of a process in order where the gate does not: thieves and queries have no place in it.
//!
//! Messages overtake each other on their way to a server, and some asks need more of them than others. So such a call waits until the server has
//! answered the asks before it, be it with a place in the queue.

use super::entry::Entry;
use super::request::{Phase, Request};
use std::rc::Rc;
use tokio::time::{Instant, timeout_at};

impl Entry {
    /// Resolves when those of `others` that began to ask before `moment` have had their first answer. Each gets a quarter of `connect_timeout`, from its
    /// own beginning: one that hangs must not stop the thief or the query that is meant to deal with it.
    pub async fn answered(&self, mut others: Vec<Rc<Request>>, moment: Instant) {
        others.retain(|other| {
            other.phase.get() == Phase::Asking && other.entered.get() < moment && !other.ask.answered.is_set()
        });
        for other in others {
            let deadline = other.entered.get() + self.server.options.connect_timeout / 4;
            let _ = timeout_at(deadline, other.ask.answered.wait()).await;
        }
    }
}
