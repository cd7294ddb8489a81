//! A *seat* is the right to keep a transaction open behind a pooler. [`HoldLimit`] caps the number of seats, and [`queue`] has the rules.

mod queue;

use self::queue::Queue;
pub use self::queue::Ticket;
use crate::options::HoldLimit;
use ipc_mutex_backend::Attempt;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{Notify, oneshot};
use tokio::task::spawn_local;
use tokio::time::{Instant, timeout_at};

pub struct Seats {
    queue: RefCell<Queue>,
    /// Each waiter learns whether its seat is an extra one.
    waiters: RefCell<HashMap<Ticket, oneshot::Sender<bool>>>,
    changed: Notify,
    is_serving: Cell<bool>,
    /// When the server last granted a lock, or when a seat was last given while no other seat waited for the server.
    progress: Cell<Instant>,
}

/// Dropping the seat frees it.
pub struct Seat {
    seats: Rc<Seats>,
    pub ticket: Ticket,
    /// Whether this is an *extra* seat: one beyond a soft cap.
    pub is_extra: bool,
}

impl Seats {
    pub fn new(limit: HoldLimit) -> Rc<Self> {
        Rc::new(Self {
            queue: RefCell::new(Queue::new(limit, Instant::now())),
            waiters: RefCell::default(),
            changed: Notify::new(),
            is_serving: Cell::new(false),
            progress: Cell::new(Instant::now()),
        })
    }

    /// Waits for a seat. Dropping the future leaves the queue.
    pub async fn take(self: &Rc<Self>, attempt: Attempt) -> Seat {
        let ticket = self.queue.borrow_mut().arrive(attempt);
        let mut seat = Seat {
            seats: self.clone(),
            ticket,
            is_extra: false,
        };
        let (waiter, seated) = oneshot::channel();
        self.waiters.borrow_mut().insert(ticket, waiter);
        self.seat_due();
        self.changed.notify_one();
        if !self.waiters.borrow().is_empty() && !self.is_serving.replace(true) {
            spawn_local(self.clone().serve());
        }
        seat.is_extra = seated.await == Ok(true);
        seat
    }

    /// The lock of this seat has reached its caller.
    pub fn granted(&self, ticket: Ticket) {
        self.queue.borrow_mut().granted(ticket, Instant::now());
        self.progress.set(Instant::now());
        self.changed.notify_one();
    }

    /// Gives no extra seat for this long.
    pub fn stay_firm(&self, pause: Duration) {
        self.queue.borrow_mut().stay_firm(Instant::now() + pause);
    }

    /// For how long the queue has waited for the server to grant a lock.
    pub fn stalled_for(&self) -> Duration {
        match self.queue.borrow().awaits_server() {
            true => self.progress.get().elapsed(),
            false => Duration::ZERO,
        }
    }

    async fn serve(self: Rc<Self>) {
        loop {
            match self.seat_due() {
                Some(due) => _ = timeout_at(due, self.changed.notified()).await,
                None if self.waiters.borrow().is_empty() => return self.is_serving.set(false),
                None => self.changed.notified().await,
            }
        }
    }

    /// Seats the waiters whose turn has come. Returns when the next turn comes.
    fn seat_due(&self) -> Option<Instant> {
        let (mut queue, now) = (self.queue.borrow_mut(), Instant::now());
        loop {
            let (due, ticket) = queue.next(now)?;
            if due > now {
                return Some(due);
            }
            if !queue.awaits_server() {
                self.progress.set(now);
            }
            let is_extra = queue.seat(ticket, now);
            if let Some(waiter) = self.waiters.borrow_mut().remove(&ticket) {
                let _ = waiter.send(is_extra);
            }
        }
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.seats.waiters.borrow_mut().remove(&self.ticket);
        self.seats.queue.borrow_mut().leave(self.ticket, Instant::now());
        self.seats.changed.notify_one();
    }
}
