//! A lock, the transactions that try or hold it, and the requests that they stand for.

use crate::mutex::key::Keys;
use crate::mutex::query::OwnRequest;
use crate::session::seats::Ticket;
use crate::session::transaction::Transaction;
use ipc_mutex_backend::{Attempt, LockRequest, Owner, Stage};
use ipc_mutex_core::error::Error;
use ipc_mutex_core::mode::Mode;
use ipc_mutex_core::time::Moment;
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::HashSet;
use std::rc::Rc;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// What the requests of this process for one lock share.
pub struct Lock {
    pub keys: Keys,
    /// The last answer about this lock. A request keeps the mutex while it asks the server, so only one asks at a time.
    pub last_try: Mutex<Option<Try>>,
    /// Locked by the waiter that polls. The next waiter takes over, however that one leaves.
    pub poller: Mutex<()>,
    /// When the request that asks the server got its seat, which is the right to open a transaction. `None` while it waits for one.
    pub seated: Cell<Option<Instant>>,
    /// The transactions that have not ended.
    pub holds: RefCell<Vec<Rc<Hold>>>,
}

/// The server's answer to a try. It also serves the other requests of the same mode that were made before the try was `sent`.
#[derive(Clone, Copy)]
pub struct Try {
    pub sent: Moment,
    pub mode: Mode,
    pub was_free: bool,
}

impl Lock {
    pub fn new(keys: Keys) -> Rc<Self> {
        Rc::new(Self {
            keys,
            last_try: Mutex::default(),
            poller: Mutex::default(),
            seated: Cell::new(None),
            holds: RefCell::default(),
        })
    }

    /// The hold that a request in this `mode` could share.
    pub fn joinable(&self, mode: Mode) -> Option<Rc<Hold>> {
        match mode {
            Mode::Shared => self
                .holds
                .borrow()
                .iter()
                .find(|hold| hold.mode == mode && hold.is_held())
                .cloned(),
            Mode::Exclusive | Mode::Permits(_) => None,
        }
    }
}

/// Where a lock was granted.
#[derive(Clone, Copy)]
pub struct Origin {
    pub pid: i32,
    /// When the server was started.
    pub server: i64,
}

/// One transaction, for one writer or for several readers.
pub struct Hold {
    pub transaction: Transaction,
    pub seat: Ticket,
    pub mode: Mode,
    /// Set by the grant.
    pub origin: OnceCell<Origin>,
    pub owners: RefCell<HashSet<Owner>>,
}

impl Hold {
    pub fn is_held(&self) -> bool {
        self.origin.get().is_some() && self.transaction.is_open()
    }
}

#[derive(Clone)]
pub enum State {
    /// The server has nothing of the request.
    Absent,
    /// The transaction tries the lock, or the token is still missing.
    Acquiring(Rc<Hold>),
    Held {
        hold: Rc<Hold>,
        token: Option<u64>,
        since: u64,
    },
    /// The rollback is under way.
    Leaving(Rc<Hold>),
}

/// A request from its first `acquire` to its last `release`.
pub struct Member {
    pub request: Rc<LockRequest>,
    pub lock: Rc<Lock>,
    collision: Option<Error>,
    state: RefCell<State>,
}

impl Member {
    pub fn new(request: Rc<LockRequest>, lock: Rc<Lock>, collision: Option<Error>) -> Rc<Self> {
        request.explain(collision.clone());
        let state = RefCell::new(State::Absent);
        Rc::new(Self {
            request,
            lock,
            collision,
            state,
        })
    }

    pub fn state(&self) -> State {
        self.state.borrow().clone()
    }

    pub fn is_held(&self) -> bool {
        matches!(self.state(), State::Held { hold, .. } if hold.is_held())
    }

    /// Sets the `cause` that a timeout of the request gets: the `obstacle`, or else the collision of its key with that of another name.
    pub fn explain(&self, obstacle: Option<Error>) {
        self.request.explain(obstacle.or_else(|| self.collision.clone()));
    }

    pub fn join(&self, hold: &Rc<Hold>) {
        hold.owners.borrow_mut().insert(self.request.owner.clone());
        self.state.replace(State::Acquiring(hold.clone()));
    }

    pub fn granted(&self, hold: Rc<Hold>, token: Option<u64>) {
        let since = ipc_mutex_core::clock::wall_ms();
        self.state.replace(State::Held { hold, token, since });
    }

    /// Leaves the transaction. The last member rolls it back.
    pub fn leave(&self) {
        let (State::Acquiring(hold) | State::Held { hold, .. }) = self.state() else {
            return;
        };
        hold.owners.borrow_mut().remove(&self.request.owner);
        if hold.owners.borrow().is_empty() {
            hold.transaction.roll_back();
            self.state.replace(State::Leaving(hold));
        } else {
            self.state.replace(State::Absent);
        }
    }

    /// What a query shows of the request: a holder at each key, a waiter at the first.
    pub fn shown(&self) -> Vec<OwnRequest> {
        let (origin, token, since) = match self.state() {
            State::Held { hold, token, since } => (hold.origin.get().copied(), token, since),
            State::Acquiring(hold) => (hold.origin.get().copied(), None, self.request.since),
            State::Absent | State::Leaving(_) => (None, None, self.request.since),
        };
        let own = |key| OwnRequest {
            request: self.request.clone(),
            key,
            pid: origin.map(|origin| origin.pid),
            is_waiting: origin.is_none(),
            token,
            since,
        };
        let waits = self.request.attempt == Attempt::Wait
            && self.request.stage() == Stage::Waiting
            && self.request.has_waited();
        match origin {
            Some(_) => self.lock.keys.iter().map(own).collect(),
            None => Vec::from_iter(waits.then(|| own(self.lock.keys.first))),
        }
    }
}
