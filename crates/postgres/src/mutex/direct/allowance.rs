//! How many sessions a process may keep for waits, and for the locks that were granted there.

use crate::session::control::STANDING;
use ipc_mutex_core::error::Error;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::Instant;

/// After the server has refused a connection, the number of allowed sessions grows once in this time, in steps that double.
const RECOVERY: Duration = Duration::from_secs(10);

/// The right to one session for a wait, and for the lock that is granted there. Dropping the seat frees it.
pub struct Seat {
    _counted: Rc<()>,
}

struct Refusal {
    at: Instant,
    kept: usize,
    error: Error,
}

pub struct Allowance {
    /// The most seats: `max_connections` less the [`STANDING`] sessions.
    most: usize,
    seats: Rc<()>,
    refusal: RefCell<Option<Refusal>>,
}

impl Allowance {
    pub fn new(max_connections: Option<usize>) -> Self {
        Self {
            most: max_connections.map_or(usize::MAX, |all| all.saturating_sub(STANDING)),
            seats: Rc::default(),
            refusal: RefCell::default(),
        }
    }

    /// Whether `max_connections` allows any wait at the server.
    pub fn allows_waits(&self) -> bool {
        self.most > 0
    }

    pub fn has_room(&self) -> bool {
        self.in_use() < self.most && self.shortage().is_none()
    }

    /// A seat, unless `max_connections` is reached. A waiter that needs a new session asks [`has_room`](Self::has_room) first, and polls while a refusal
    /// of the server limits the seats. A request that steals skips that check, because it cannot steal by polling.
    pub fn seat(&self) -> Option<Seat> {
        (self.in_use() < self.most).then(|| Seat {
            _counted: self.seats.clone(),
        })
    }

    /// The server's refusal, while it keeps further waits from opening a session.
    pub fn shortage(&self) -> Option<Error> {
        let refusal = self.refusal.borrow();
        let Refusal { at, kept, error } = refusal.as_ref()?;
        let steps = (at.elapsed().as_secs() / RECOVERY.as_secs()).min(24);
        (self.in_use() + 1 >= kept + (1 << steps)).then(|| error.clone())
    }

    /// The server has refused a connection while `open` sessions waited or held. Returns how many of them to give back.
    /// The refusals of one burst halve the allowance once.
    pub fn refused(&self, open: usize, error: &Error) -> usize {
        let mut refusal = self.refusal.borrow_mut();
        refusal.take_if(|last| last.at.elapsed() >= RECOVERY);
        let refusal = refusal.get_or_insert_with(|| Refusal {
            at: Instant::now(),
            kept: open.div_ceil(2),
            error: error.clone(),
        });
        open.saturating_sub(refusal.kept)
    }

    /// Whether a refusal is so recent that no session should stay open beside `open` others.
    pub fn is_exceeded_by(&self, open: impl FnOnce() -> usize) -> bool {
        (self.refusal.borrow().as_ref()).is_some_and(|last| last.at.elapsed() < RECOVERY && open() >= last.kept)
    }

    fn in_use(&self) -> usize {
        Rc::strong_count(&self.seats) - 1
    }
}
