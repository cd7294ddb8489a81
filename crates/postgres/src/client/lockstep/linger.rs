//! Delays a batch for a fraction of a round trip while calls are concurrent.
//!
//! An answer makes its callers send again, one after another. Without the delay, most would just miss the next batch, and need two round trips.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::{Instant, Sleep, sleep};

/// The delay is the round trip divided by this.
const FRACTION: u32 = 4;
/// With a shorter round trip, the resolution of the timer costs more than the delay saves.
const NEAR: Duration = Duration::from_micros(1500);

#[derive(Default)]
pub struct Linger {
    /// The driver's writes for the next batch, and for the last one.
    writes: usize,
    last_writes: usize,
    /// When the unanswered batch was sent.
    sent: Option<Instant>,
    /// The shortest so far, because a statement may wait for a lock.
    round_trip: Option<Duration>,
    timer: Option<Pin<Box<Sleep>>>,
}

impl Linger {
    pub fn driver_wrote(&mut self) {
        self.writes += 1;
    }

    pub fn batch_sent(&mut self) {
        self.last_writes = std::mem::take(&mut self.writes);
        self.sent = Some(Instant::now());
    }

    /// Ready when the next batch may leave. The first call after a batch dates its answer.
    pub fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(sent) = self.sent.take() {
            let round_trip = sent.elapsed().min(self.round_trip.unwrap_or(Duration::MAX));
            let is_concurrent = self.writes > 0 || self.last_writes > 1;
            self.round_trip = Some(round_trip);
            self.timer = (is_concurrent && round_trip > NEAR).then(|| Box::pin(sleep(round_trip / FRACTION)));
        }
        self.timer
            .as_mut()
            .map_or(Poll::Ready(()), |timer| timer.as_mut().poll(cx))
    }
}
