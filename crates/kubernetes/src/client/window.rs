//! Limits the requests in flight after status 429.
//!
//! API Priority and Fairness refuses the requests beyond an account's seats. If all of them came back after the pause, most would be refused again.
//! Each refusal costs a pause of a second or more. So the limit grows quickly only until the server refuses the added load.

use std::cell::Cell;
use std::time::Duration;
use tokio::sync::{Mutex, Notify};
use tokio::time::Instant;

/// The time between two steps of [`Growth::Slow`].
const SLOW_STEP: Duration = Duration::from_secs(2);
/// How long a limit outlasts the last pause.
const LIFETIME: Duration = Duration::from_secs(30);

#[derive(Clone, Copy)]
enum Growth {
    /// The server has answered nothing since the pause.
    Pending,
    /// Each answer adds a slot.
    Fast,
    Slow,
}

#[derive(Clone, Copy)]
struct Limit {
    slots: usize,
    growth: Growth,
    grows_at: Instant,
    ends_at: Instant,
}

#[derive(Default)]
pub struct Window {
    limit: Cell<Option<Limit>>,
    in_flight: Cell<usize>,
    last_answer: Cell<Option<Instant>>,
    /// Keeps the waiting requests in order.
    queue: Mutex<()>,
    freed: Notify,
}

/// One request in flight.
pub struct Slot<'a>(&'a Window);

impl Window {
    pub async fn slot(&self) -> Slot<'_> {
        let _first = self.queue.lock().await;
        while self.limit().is_some_and(|limit| self.in_flight.get() >= limit.slots) {
            self.freed.notified().await;
        }
        self.in_flight.update(|count| count + 1);
        Slot(self)
    }

    pub fn is_limited(&self) -> bool {
        self.limit().is_some()
    }

    /// The time from `start` to the last answer since then.
    pub fn busy_since(&self, start: Instant) -> Duration {
        self.last_answer.get().unwrap_or(start).saturating_duration_since(start)
    }

    fn has_waiters(&self) -> bool {
        self.queue.try_lock().is_err()
    }

    fn limit(&self) -> Option<Limit> {
        self.limit.get().filter(|limit| Instant::now() < limit.ends_at)
    }
}

impl Slot<'_> {
    pub fn answered(self) {
        let (window, now) = (self.0, Instant::now());
        window.last_answer.set(Some(now));
        if let Some(mut limit) = window.limit().filter(|limit| now >= limit.grows_at) {
            limit.slots += 1;
            match limit.growth {
                Growth::Pending | Growth::Fast => limit.growth = Growth::Fast,
                Growth::Slow => limit.grows_at = now + SLOW_STEP,
            }
            window.limit.set(Some(limit));
        }
    }

    /// Leaves half as many slots as there are requests in flight.
    pub fn refused(self, paused_until: Instant) {
        let (window, in_flight) = (self.0, self.0.in_flight.get());
        let (growth, delay) = match window.limit().map(|limit| limit.growth) {
            // A refusal in light traffic says nothing about the added slots.
            Some(Growth::Fast) if in_flight == 1 || !window.has_waiters() => (Growth::Pending, Duration::ZERO),
            Some(Growth::Fast | Growth::Slow) => (Growth::Slow, SLOW_STEP),
            Some(Growth::Pending) | None => (Growth::Pending, Duration::ZERO),
        };
        window.limit.set(Some(Limit {
            slots: (in_flight / 2).max(1),
            growth,
            grows_at: paused_until + delay,
            ends_at: paused_until + LIFETIME,
        }));
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        self.0.in_flight.update(|count| count - 1);
        self.0.freed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::iter::from_fn;

    fn free_slots(window: &Window) -> Vec<Slot<'_>> {
        from_fn(|| window.slot().now_or_never()).take(4).collect()
    }

    #[test]
    fn growth_slows_only_after_a_refusal_while_requests_wait() {
        for has_waiter in [false, true] {
            let window = Window::default();
            free_slots(&window).remove(0).refused(Instant::now());
            free_slots(&window).remove(0).answered();
            let (mut slots, mut waiter) = (free_slots(&window), Box::pin(window.slot()));
            assert!(!has_waiter || waiter.as_mut().now_or_never().is_none());
            slots.remove(0).refused(Instant::now());
            assert_eq!(matches!(window.limit().unwrap().growth, Growth::Slow), has_waiter);
        }
    }
}
