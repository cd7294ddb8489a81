//! What only processes of 1.1.2 need: they announce nothing, so while one of them holds the lock our waiters poll. Their turns at a lock that
//! is handed on without a break are given by `lua/legacy.lua`.

use super::answer::Place;
use crate::backend::Info;
use std::time::Duration;

/// How often the first waiter tries a lock that a 1.1.2 process holds: as often as that would try itself.
const POLL: Duration = Duration::from_millis(50);

/// How long a waiter at this place waits for its next try.
pub(super) fn next_try(place: Place, jitter: impl Fn(Duration) -> Duration) -> Duration {
    place.spread(POLL * 4 / 5 + jitter(POLL * 2 / 5))
}

/// A holder by what it wrote into the main key: the time at which it took the lock.
pub(super) fn holder(stamp: &str) -> Info {
    Info {
        since: stamp.parse().ok(),
        ..Info::default()
    }
}
