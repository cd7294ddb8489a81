//! A request: one key of an ask of the runtime, from its first `acquire` to its last `release`. And a claim: what one session has of a lock, or asks
//! of it, for one writer or for several readers.

use super::allowance::Seat;
use crate::mutex::key::Key;
use crate::mutex::query::OwnRequest;
use crate::session::dedicated::Session;
use ipc_mutex_backend::{AcquireError, Attempt, Grant, LockRequest, Released};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind};
use ipc_mutex_core::mode::Mode;
use ipc_mutex_core::time::Moment;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use tokio::sync::{Mutex, Notify, OwnedSemaphorePermit};

/// Resolves with what `look` finds, which looks again with all news.
async fn until<T>(news: &Notify, look: impl Fn() -> Option<T>) -> T {
    loop {
        let more = news.notified();
        if let Some(found) = look() {
            return found;
        }
        more.await;
    }
}

/// The steps of a request.
#[derive(Debug, Clone)]
pub enum Phase {
    /// On its way to the server, waiting there, or waiting for its token.
    Asking,
    Held(Grant),
    /// This process has nothing of it at the server, but for sessions that were left behind.
    Refused(AcquireError),
    /// The lock is being given back.
    Freeing,
    Over(Released),
    /// The session that held it has ended.
    Lost,
}

pub struct Request {
    pub ask: Rc<LockRequest>,
    pub key: Key,
    /// `false` for the first of two keys, whose grant is no hold yet.
    pub is_last: bool,
    phase: RefCell<Phase>,
    news: Notify,
    claim: RefCell<Option<Rc<Claim>>>,
    /// When it asked, then when the server granted; in milliseconds since 1970.
    pub since: Cell<u64>,
    is_withdrawn: Cell<bool>,
    /// See [`super::deferred`].
    pub defers: Cell<bool>,
}

impl Request {
    pub fn new(key: Key, is_last: bool, ask: Rc<LockRequest>) -> Rc<Self> {
        Rc::new(Self {
            key,
            is_last,
            since: Cell::new(ask.since),
            defers: ask.defers_token.clone(),
            ask,
            phase: RefCell::new(Phase::Asking),
            news: Notify::new(),
            claim: RefCell::default(),
            is_withdrawn: Cell::new(false),
        })
    }

    pub fn phase(&self) -> Phase {
        self.phase.borrow().clone()
    }

    /// Whether its grant waits for a token.
    pub fn wants_token(&self) -> bool {
        self.ask.fenced && self.is_last && !self.defers.get()
    }

    /// Whether its token is left to the first query that shows the hold.
    pub fn defers_token(&self) -> bool {
        self.defers.get() && self.is_last
    }

    pub fn is_asking(&self) -> bool {
        matches!(*self.phase.borrow(), Phase::Asking)
    }

    /// The next step is taken.
    pub fn enters(&self, phase: Phase) {
        self.phase.replace(phase);
        self.news.notify_waiters();
    }

    /// Resolves with the first phase that is not `left`.
    pub async fn leaves(&self, left: impl Fn(&Phase) -> bool) -> Phase {
        until(&self.news, || Some(self.phase()).filter(|phase| !left(phase))).await
    }

    /// The lock is taken. A thief has its place only at the head of the queue: until then it would rob a later request that gets there first.
    pub fn has_to_wait(&self) {
        match self.ask.attempt {
            Attempt::Steal => self.ask.delayed(),
            Attempt::Wait | Attempt::Try => self.ask.queued(),
        }
    }

    /// Whether the server has granted the key, and no session has ended since.
    pub fn is_granted(&self) -> bool {
        matches!(*self.phase.borrow(), Phase::Held(_) | Phase::Freeing | Phase::Over(_))
    }

    /// What it has a part in.
    pub fn claim(&self) -> Option<Rc<Claim>> {
        self.claim.borrow().clone()
    }

    /// The session that holds the lock for it, if there is one.
    pub fn held_at(&self) -> Option<Rc<Session>> {
        self.claim().filter(|claim| claim.state() == State::Held)?.session()
    }

    /// What a query shows of the request.
    pub fn shown(&self) -> Option<OwnRequest> {
        let claim = self.claim()?;
        Some(OwnRequest {
            request: self.ask.clone(),
            key: self.key,
            pid: claim.session().map(|session| session.id.pid),
            is_waiting: match claim.state() {
                State::Waiting => true,
                State::Held => false,
                State::Trying | State::Ending => return None,
            },
            token: match self.phase() {
                Phase::Held(grant) => grant.token,
                _ => None,
            },
            since: self.since.get(),
        })
    }

    /// It is to end, wherever it is. Nothing more may be done for it than what undoes it.
    pub fn withdraw(&self) {
        self.is_withdrawn.set(true);
        self.news.notify_waiters();
        if let Some(claim) = self.claim() {
            claim.let_go(self);
        }
    }

    pub fn is_withdrawn(&self) -> bool {
        self.is_withdrawn.get()
    }

    /// Resolves when it is to end.
    pub async fn withdrawal(&self) -> Error {
        until(&self.news, || self.is_withdrawn().then(withdrawn)).await
    }
}

/// Why a request ends that nobody waits for any more. Not final: should it ever reach somebody who does, he asks again.
pub fn withdrawn() -> Error {
    Error::new(Kind::Connect, "the request was withdrawn")
}

/// Whether several requests in this mode can share a claim.
pub fn is_joinable(mode: Mode) -> bool {
    match mode {
        Mode::Shared => true,
        Mode::Exclusive | Mode::Permits(_) => false,
    }
}

/// The steps of a claim. Requests may join it until it is ending.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// The main session is asked whether the lock is free.
    Trying,
    /// It is in the server's queue, or about to join that.
    Waiting,
    Held,
    /// Nobody wants it any more, but the server may still have it.
    Ending,
}

pub struct Claim {
    pub key: Key,
    pub mode: Mode,
    /// Whether it goes before all who wait, and whoever has the lock lets go.
    pub steals: bool,
    /// Whether its release has been sent exactly once, so that a try may follow it on the same session.
    pub is_released_once: Cell<bool>,
    /// Counts it among those that keep a session of their own.
    pub counted: Cell<Option<Rc<()>>>,
    /// How many later claims may assume that the lock is still contended.
    pub contended: Cell<Option<u8>>,
    /// Kept until the server has nothing of the claim's own session.
    pub seat: Cell<Option<Rc<Seat>>>,
    /// A thief's right to such a session.
    pub theft: Cell<Option<Rc<OwnedSemaphorePermit>>>,
    /// When it was last asked whether a writer waits behind it, and the answer. Locked while that is asked.
    pub last_look: Mutex<Option<(Moment, bool)>>,
    state: Cell<State>,
    session: RefCell<Option<Rc<Session>>>,
    /// In the order of their coming. The last one stays until the end, to be told of it.
    members: RefCell<Vec<Rc<Request>>>,
    news: Notify,
}

impl Claim {
    fn new(first: &Rc<Request>) -> Rc<Self> {
        let claim = Rc::new(Self {
            key: first.key,
            // The key of a request for permits is its badge, which excludes nobody.
            mode: first.ask.mode.permits().map_or(first.ask.mode, |_| Mode::Shared),
            steals: first.ask.attempt == Attempt::Steal,
            is_released_once: Cell::new(false),
            counted: Cell::new(None),
            contended: Cell::new(None),
            seat: Cell::new(None),
            theft: Cell::new(None),
            last_look: Mutex::default(),
            state: Cell::new(State::Trying),
            session: RefCell::default(),
            members: RefCell::default(),
            news: Notify::new(),
        });
        claim.join(first);
        claim
    }

    pub fn state(&self) -> State {
        self.state.get()
    }

    /// The next step is taken, unless it is ending.
    pub fn enters(&self, state: State) {
        if self.state() != State::Ending {
            self.state.set(state);
            self.news.notify_waiters();
        }
    }

    /// Where it is, or is asked for.
    pub fn session(&self) -> Option<Rc<Session>> {
        self.session.borrow().clone()
    }

    pub fn is_at(&self, session: &Session) -> bool {
        self.session.borrow().as_ref().is_some_and(|at| at.id == session.id)
    }

    /// It is at another session from now on, or at none.
    pub fn moves_to(&self, session: Option<&Rc<Session>>) {
        self.session.replace(session.cloned());
        if session.is_some() {
            self.members.borrow().iter().for_each(|member| member.ask.sent());
        }
        self.news.notify_waiters();
    }

    pub fn join(self: &Rc<Self>, request: &Rc<Request>) {
        request.claim.replace(Some(self.clone()));
        self.members.borrow_mut().push(request.clone());
        if self.session.borrow().is_some() {
            request.ask.sent();
        }
        match self.state() {
            State::Held => request.since.set(clock::wall_ms()),
            State::Waiting => request.has_to_wait(),
            State::Trying | State::Ending => {}
        }
    }

    pub fn first(&self) -> Option<Rc<Request>> {
        self.members.borrow().first().cloned()
    }

    pub fn last(&self) -> Option<Rc<Request>> {
        self.members.borrow().last().cloned()
    }

    pub fn members(&self) -> Vec<Rc<Request>> {
        self.members.borrow().clone()
    }

    /// All leave it, with what becomes of them still to be said.
    pub fn dissolve(&self) -> Vec<Rc<Request>> {
        self.enters(State::Ending);
        let members = self.members.take();
        members.iter().for_each(|member| drop(member.claim.take()));
        members
    }

    /// One leaves it. `false`: it was the last, and the claim is ending.
    pub fn leave(&self, request: &Request) -> bool {
        if self.members.borrow().len() == 1 {
            self.enters(State::Ending);
            return false;
        }
        self.members
            .borrow_mut()
            .retain(|member| !std::ptr::eq(&**member, request));
        request.claim.take();
        true
    }

    /// Whether it shows a hold of permits.
    pub fn is_badge(&self) -> bool {
        self.first().is_some_and(|first| first.ask.mode.permits().is_some())
    }

    /// Whether all would rather wait than go without the lock.
    pub fn waits(&self) -> bool {
        let waits = |member: &Rc<Request>| member.ask.attempt == Attempt::Wait;
        self.members.borrow().iter().all(waits)
    }

    /// The lock is taken: the tries leave, and the others wait. `false`: there is nobody else.
    pub fn stands_in_line(&self) -> bool {
        self.enters(State::Waiting);
        for member in self.members() {
            if member.ask.attempt != Attempt::Try {
                member.has_to_wait();
            } else if self.leave(&member) {
                member.enters(Phase::Refused(AcquireError::Busy));
            } else {
                return false;
            }
        }
        true
    }

    /// The server had let them wait until their session failed: the next refusal of a login is another one.
    pub fn was_let_in(&self) {
        for member in self.members() {
            member.ask.authorized();
        }
    }

    /// A request is withdrawn that waits for the lock.
    fn let_go(&self, request: &Request) {
        if matches!(self.state(), State::Trying | State::Waiting) && self.leave(request) {
            request.enters(Phase::Refused(withdrawn().into()));
        }
    }

    /// The server has granted the lock.
    pub fn granted(&self) {
        let now = clock::wall_ms();
        self.members.borrow().iter().for_each(|member| member.since.set(now));
        self.enters(State::Held);
    }

    /// Resolves when nobody wants it any more.
    pub async fn ending(&self) -> Error {
        until(&self.news, || (self.state() == State::Ending).then(withdrawn)).await
    }

    /// Resolves when nothing of it is left at its session.
    pub async fn gone(&self) {
        until(&self.news, || self.session.borrow().is_none().then_some(())).await;
    }
}

/// The claims of this process on each lock, in the order of their coming.
#[derive(Default)]
pub struct Claims(RefCell<HashMap<Key, Vec<Rc<Claim>>>>);

impl Claims {
    /// A claim of its own for a request.
    pub fn begin(&self, request: &Rc<Request>) -> Rc<Claim> {
        let claim = Claim::new(request);
        self.0.borrow_mut().entry(claim.key).or_default().push(claim.clone());
        claim
    }

    /// The readers of this process whom a request might join. A try does not wait.
    pub fn readers_before(&self, request: &Request) -> Option<Rc<Claim>> {
        let waits = request.ask.attempt == Attempt::Wait;
        let is_open = |claim: &&Rc<Claim>| match claim.state() {
            State::Trying | State::Held => true,
            State::Waiting => waits,
            State::Ending => false,
        };
        let claims = self.0.borrow();
        let mut newest_first = claims.get(&request.key)?.iter().rev().filter(is_open);
        is_joinable(request.ask.mode).then(|| newest_first.find(|claim| is_joinable(claim.mode)).cloned())?
    }

    /// The other claims on the same lock, at `session`.
    pub fn others_at(&self, session: &Session, claim: &Rc<Claim>) -> Vec<Rc<Claim>> {
        let other = |other: &&Rc<Claim>| !Rc::ptr_eq(other, claim) && other.is_at(session);
        self.0
            .borrow()
            .get(&claim.key)
            .into_iter()
            .flatten()
            .filter(other)
            .cloned()
            .collect()
    }

    pub fn all(&self, which: impl Fn(&Claim) -> bool) -> Vec<Rc<Claim>> {
        let claims = self.0.borrow();
        claims
            .values()
            .flatten()
            .filter(|claim| which(claim))
            .cloned()
            .collect()
    }

    /// The server has nothing more of the claim.
    pub fn remove(&self, claim: &Rc<Claim>) {
        let mut claims = self.0.borrow_mut();
        if let Some(of_key) = claims.get_mut(&claim.key) {
            of_key.retain(|other| !Rc::ptr_eq(other, claim));
            if of_key.is_empty() {
                claims.remove(&claim.key);
            }
        }
        claim.moves_to(None);
        claim.seat.take();
    }
}
