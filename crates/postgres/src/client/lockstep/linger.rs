//! Delays a batch for a fraction of a round trip while calls are concurrent.
//!
//! When a batch is answered, its callers send their next requests one after another. Without the delay, the first of them would make up the next batch.
//! Most others would just miss that batch, and need two round trips.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::{Instant, Sleep, sleep};

/// The delay is the round trip divided by this.
const FRACTION: u32 = 4;
/// Up to this round trip there is no delay, because the resolution of the timer would cost more than the delay saves.
const NEAR: Duration = Duration::from_micros(1500);

#[derive(Default)]
pub struct Linger {
    /// How often the driver has written for the next batch, and for the last one.
    writes: usize,
    last_writes: usize,
    /// When the unanswered batch was sent.
    sent: Option<Instant>,
    /// The shortest time that an answer has taken so far. A longer time may include a statement's wait for a lock.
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

    /// Ready when the next batch may be sent. The first call after a batch counts as the arrival of its answer, and so measures the round trip.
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
