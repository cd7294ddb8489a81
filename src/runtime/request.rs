//! One request of JavaScript for one lock, from the call to the end of its hold.

use super::commands::{Call, MutexId, Notice};
use super::express::{Adoption, Late, Presence, Stage};
use crate::backend::{Attempt, Latch, LockRequest};
use crate::clock;
use crate::core::ids::Ticket;
use crate::core::time::Moment;
use crate::error::Error;
use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;
use std::time::Duration;
use tokio::time::Instant;

/// Where a request is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Behind other requests of this process.
    Queued,
    /// The backend has been asked.
    Asking,
    /// Granted, and believed in.
    Held,
    /// On its way out: released, withdrawn or lost.
    Leaving,
}

/// The phase of a request. Those that have their turn for one lock count their phases together: a try asks for that, and readers may be thousands.
pub struct Progress {
    phase: Cell<Phase>,
    tally: OnceCell<Rc<[Cell<usize>; 4]>>,
}

impl Progress {
    fn new() -> Self {
        Self {
            phase: Cell::new(Phase::Queued),
            tally: OnceCell::new(),
        }
    }

    pub fn get(&self) -> Phase {
        self.phase.get()
    }

    pub fn set(&self, phase: Phase) {
        let before = self.phase.replace(phase);
        if let Some(tally) = self.tally.get() {
            tally[before as usize].update(|count| count - 1);
            tally[phase as usize].update(|count| count + 1);
        }
    }

    /// Counts from now on with the `first` that has its turn, which may be itself. What is over stays counted as [`Phase::Leaving`].
    pub fn join(&self, first: &Self) {
        let tally = first.tally.get().cloned().unwrap_or_default();
        tally[self.get() as usize].update(|count| count + 1);
        self.tally.get_or_init(|| tally);
    }

    /// Whether one of those that count together is in this phase.
    pub fn has_any(&self, phase: Phase) -> bool {
        self.tally.get().is_some_and(|tally| tally[phase as usize].get() > 0)
    }
}

/// How the last renewal that concerned a request went.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Renewal {
    None,
    UnderWay(Moment),
    Answered(Moment),
}

pub struct Request {
    /// Whom it serves. That can change until a caller has accepted the grant, see [`super::succession`].
    pub call: Cell<Call>,
    pub mutex: Cell<MutexId>,
    /// When it entered the gate; once it asks, when its turn came.
    pub entered: Cell<Instant>,
    pub ask: Rc<LockRequest>,
    pub phase: Progress,
    /// The place in the gate.
    pub ticket: Cell<Option<Ticket>>,
    /// It had to wait for its turn there.
    pub was_queued: Cell<bool>,
    /// Set by whoever wants an asking request to give up.
    pub stopped: Latch,
    /// Set when nothing of this request is left in this process.
    pub finished: Latch,
    /// The hold's fencing token, as far as this side knows it.
    pub token: Cell<Option<u64>>,
    pub renewal: Cell<Renewal>,
    /// Why the server could not be asked the last time, while it has not answered since.
    pub trouble: RefCell<Option<Error>>,
    /// Why the hold is over, if that was heard before the grant, or while it is being released.
    pub lost: RefCell<Option<Error>>,
    /// When `max_hold` ends the hold.
    pub hold_limit: Cell<Option<Moment>>,
    /// Keeps others of the same lock out of the express lane until this one is finished.
    pub presence: RefCell<Option<Presence>>,
    /// What the express lane has asked for it and was not answered.
    pub late: RefCell<Option<Late>>,
    /// The backend or the express lane was asked: otherwise there is nothing to clear away.
    pub has_asked: Cell<bool>,
    /// An earlier release may have freed the lock without a word of that.
    pub unanswered: Cell<bool>,
    /// When what is to be answered within `connect_timeout` must be, if that was asked before it came to where it is now.
    pub deadline: Cell<Option<Instant>>,
}

impl Request {
    pub fn new(call: Call, mutex: MutexId, ask: LockRequest, presence: Option<Presence>) -> Self {
        Self {
            call: Cell::new(call),
            mutex: Cell::new(mutex),
            entered: Cell::new(Instant::now()),
            ask: Rc::new(ask),
            phase: Progress::new(),
            ticket: Cell::new(None),
            was_queued: Cell::new(false),
            stopped: Latch::default(),
            finished: Latch::default(),
            token: Cell::new(None),
            renewal: Cell::new(Renewal::None),
            trouble: RefCell::default(),
            lost: RefCell::default(),
            hold_limit: Cell::new(None),
            presence: RefCell::new(presence),
            late: RefCell::default(),
            has_asked: Cell::new(false),
            unanswered: Cell::new(false),
            deadline: Cell::new(None),
        }
    }

    /// A request that was in the express lane.
    pub fn adopted(adoption: Adoption, limit: Duration) -> Self {
        let is_urgent = match adoption.stage {
            Stage::Releasing => true,
            Stage::Asking | Stage::Waiting => adoption.ask.attempt == Attempt::Try,
            Stage::Held => false,
        };
        if adoption.stage == Stage::Waiting {
            adoption.ask.delayed();
        }
        adoption.ask.sent();
        let waited = clock::now().since(adoption.sent);
        let deadline = Instant::now() + limit.saturating_sub(waited);
        Self {
            late: RefCell::new(adoption.late),
            has_asked: Cell::new(true),
            unanswered: Cell::new(adoption.unanswered),
            deadline: Cell::new(is_urgent.then_some(deadline)),
            ..Self::new(adoption.call, adoption.mutex, adoption.ask, Some(adoption.presence))
        }
    }

    /// When `limit` is over: the deadline that was set before, or counted from now.
    pub fn ends(&self, limit: Duration) -> Instant {
        self.deadline.take().unwrap_or_else(|| Instant::now() + limit)
    }

    /// What its caller is told once it holds.
    pub fn grant(&self) -> Notice {
        Notice::Granted {
            // Some servers give one for nothing; who did not ask for one is not told, so that all are alike.
            token: self.token.get().filter(|_| self.ask.fenced),
            lease: self.ask.lease.clone(),
        }
    }

    pub fn finish(&self) {
        self.presence.take();
        self.finished.set();
    }
}
