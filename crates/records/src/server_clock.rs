//! The server's clock, checked against that of this process. No I/O.

use ipc_mutex_core::time::Moment;
use std::cell::Cell;
use std::time::Duration;

/// A reading of the server's clock.
#[derive(Debug, Clone, Copy)]
pub struct ServerTime {
    pub millis: u64,
    pub received: Moment,
    slack: Duration,
    /// When this process last found that the clock had jumped ahead.
    stepped: Option<Moment>,
}

impl ServerTime {
    /// For a guess that no exchange has confirmed.
    pub fn unknown(now: Moment) -> Self {
        Self {
            millis: 0,
            received: now,
            slack: Duration::ZERO,
            stepped: None,
        }
    }

    /// How long before `now` the server's clock showed `earlier`. This may be too much by the store's slack, or by a step.
    pub fn since(self, earlier: u64, now: Moment) -> Duration {
        Duration::from_millis(self.millis.saturating_sub(earlier)) + now.since(self.received)
    }

    /// As [`Self::since`], but never too much. Whatever preceded a step may have happened just before it.
    pub fn at_least_since(self, earlier: u64, now: Moment) -> Duration {
        let age = self.since(earlier, now).saturating_sub(self.slack);
        self.stepped.map_or(age, |stepped| age.min(now.since(stepped)))
    }
}

pub struct ServerClock {
    slack: Duration,
    /// The last reading, and when its exchange left.
    last: Cell<Option<(u64, Moment)>>,
    stepped: Cell<Option<Moment>>,
}

impl ServerClock {
    pub fn new(slack: Duration) -> Self {
        Self {
            slack,
            last: Cell::new(None),
            stepped: Cell::new(None),
        }
    }

    /// Notes that the clock showed `millis` between `sent` and `received`.
    pub fn read(&self, millis: u64, sent: Moment, received: Moment) -> ServerTime {
        if let Some((earlier, asked)) = self.last.replace(Some((millis, sent))) {
            let passed = received.since(asked);
            // The rates of two clocks may differ by a hundredth.
            let is_step = Duration::from_millis(millis.saturating_sub(earlier)) > passed + passed / 100 + self.slack;
            if is_step {
                self.stepped.set(Some(received));
            }
        }
        ServerTime {
            millis,
            received,
            slack: self.slack,
            stepped: self.stepped.get(),
        }
    }
}
