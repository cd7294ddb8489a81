//! The clock of a test's clients, moved by the test, beside a real server.

use crate::LIMIT;
use ipc_mutex_core::clock;
use ipc_mutex_core::time::Moment;
use std::time::Duration;

/// The real time in which clients and server react to a step.
const PAUSE: Duration = Duration::from_millis(10);

/// Stops [`clock::now`] and [`clock::sleep`] on this thread until it is dropped, so that a stall of the machine ends no lease and no pause.
/// The timeouts of requests and the server's own clock go on.
pub struct StoppedClock {
    start: Moment,
}

impl StoppedClock {
    pub fn stop() -> Self {
        let start = clock::now();
        clock::stop_at(start);
        Self { start }
    }

    pub fn elapsed(&self) -> Duration {
        clock::now().since(self.start)
    }

    pub fn advance(&self, span: Duration) {
        clock::stop_at(clock::now() + span);
        clock::pass(span);
    }

    /// Advances by `step` until `is_done`, with a real [`PAUSE`] after each step. Fails once the pauses add up to [`LIMIT`].
    pub async fn advance_until(&self, what: &str, step: Duration, is_done: impl AsyncFn() -> bool) {
        let mut paused = Duration::ZERO;
        while !is_done().await {
            assert!(paused < LIMIT, "waited in vain for {what}");
            self.advance(step);
            tokio::time::sleep(PAUSE).await;
            paused += PAUSE;
        }
    }
}

impl Drop for StoppedClock {
    fn drop(&mut self) {
        clock::stop_at(None);
    }
}
