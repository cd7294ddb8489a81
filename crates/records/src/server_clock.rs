//! Computes the age of the server's timestamps, and detects when the server's clock jumps ahead. No I/O.
//!
//! Such a jump, or *step*, would make the records of living processes look expired. The *slack* is the error of the server's clock that is tolerated.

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
    /// A placeholder for use before the server has answered.
    pub fn unknown(now: Moment) -> Self {
        Self {
            millis: 0,
            received: now,
            slack: Duration::ZERO,
            stepped: None,
        }
    }

    /// The age at `now` of the server's timestamp `earlier`. The result may be too large by the slack, or by a step of the clock.
    pub fn since(self, earlier: u64, now: Moment) -> Duration {
        Duration::from_millis(self.millis.saturating_sub(earlier)) + now.since(self.received)
    }

    /// A lower bound for the age that [`Self::since`] estimates. It subtracts the slack, and is at most the time since the last step was noticed:
    /// a timestamp from before a step looks old, but may have been written just before the step.
    pub fn at_least_since(self, earlier: u64, now: Moment) -> Duration {
        let age = self.since(earlier, now).saturating_sub(self.slack);
        self.stepped.map_or(age, |stepped| age.min(now.since(stepped)))
    }
}

pub struct ServerClock {
    slack: Duration,
    /// The server's time in the last reply, and when the request for that reply was sent.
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
