//! What this process has at one server: the requests, and how each gets its lock, keeps it and gives it back.

mod idle;
mod readers;

use super::control::{Control, Standing};
use super::key::Keys;
use super::login::{Fault, Login, Purpose, SessionId, uncancelled};
use super::query;
use super::request::{Claim, Claims, Phase, Request, State, withdrawn};
use super::session::Session;
use super::sql::Verb;
use super::tokens::Tokens;
use super::waiting::{Waiting, until_next_look};
use crate::backend::task::background::Detached;
use crate::backend::{AcquireError, Context, Grant, LockRequest, Owner, Released};
use crate::core::mode::Mode;
use crate::error::{Error, Kind, Result};
use crate::url::Server;
use futures_util::future::OptionFuture;
use idle::Idle;
use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::{Rc, Weak};
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// What this process has at one server.
pub struct Locks {
    pub login: Rc<Login>,
    pub main: Rc<Standing>,
    pub control: Rc<Control>,
    pub waiting: Rc<Waiting>,
    pub requests: RefCell<HashMap<Owner, Rc<Request>>>,
    pub claims: Rc<Claims>,
    tokens: Rc<Tokens>,
    keys: Keys,
    idle: Idle,
    /// Questions whether a writer waits, at a time. Each scans the server's whole lock table, before the heartbeats.
    looking: Semaphore,
}

impl Locks {
    pub fn new(server: &Server, context: Context) -> Rc<Self> {
        let name = query::plain(&context.identity);
        let login = Rc::new(Login::new(server, context, name));
        let main = Standing::new(&login, Purpose::Main);
        let control = Rc::new(Control::new(&login, &main));
        let claims: Rc<Claims> = Rc::default();
        let idle = Idle::new(server);
        Rc::new_cyclic(|this: &Weak<Locks>| {
            let (this, tidy) = (this.clone(), this.clone());
            // A new login has nobody yet who listens.
            let _ = login
                .on_open
                .set(Box::new(move || tidy.upgrade().iter().for_each(Self::tidy_soon)));
            let _ = login.on_end.set(Box::new(move |session, why| {
                if let Some(this) = this.upgrade() {
                    this.lose(session, why);
                }
            }));
            Locks {
                main,
                waiting: Waiting::new(&login, &control, &claims),
                control,
                login,
                requests: RefCell::default(),
                claims,
                tokens: Rc::default(),
                keys: Keys::default(),
                idle,
                looking: Semaphore::new(16),
            }
        })
    }

    pub fn find(&self, owner: &Owner) -> Option<Rc<Request>> {
        self.requests.borrow().get(owner).cloned()
    }

    pub fn forget(self: &Rc<Self>, owner: &Owner) {
        self.requests.borrow_mut().remove(owner);
        self.tidy_soon();
    }

    /// Resolves when the server has granted or refused the lock. A grant that is there already is dated anew. The work goes on if nobody waits
    /// for it any more: somebody has to hear the answers.
    pub async fn decide(self: &Rc<Self>, ask: Rc<LockRequest>) -> (Rc<Request>, Phase) {
        let request = match self.find(&ask.owner) {
            Some(known) if !matches!(known.phase(), Phase::Refused(_) | Phase::Lost) => {
                if let Phase::Held(taken) = known.phase()
                    && let Some(session) = known.held_at()
                    && session.ping().await.is_ok()
                {
                    let leased_at = session.heard.get();
                    return (known, Phase::Held(Grant { leased_at, ..taken }));
                }
                known
            }
            _ => {
                ask.restarted();
                let request = Request::new(self.keys.of(&ask.id), ask);
                self.requests
                    .borrow_mut()
                    .insert(request.ask.owner.clone(), request.clone());
                tokio::select! {
                    biased;
                    () = Detached::new(self.clone().serve(request.clone())) => {}
                    // A try that waiting readers have joined is answered before they are.
                    _ = request.leaves(|phase| matches!(phase, Phase::Asking)), if request.ask.mode == Mode::Shared => {}
                }
                request
            }
        };
        let phase = request.leaves(|phase| matches!(phase, Phase::Asking)).await;
        (request, phase)
    }

    async fn serve(self: Rc<Self>, request: Rc<Request>) {
        match self.claim(&request).await {
            Ok(Some(claim)) => self.see_through(&claim).await,
            Ok(None) => {}
            Err(error) => request.enters(Phase::Refused(error.into())),
        }
    }

    /// Sees a claim through until its requests have the lock, or know why not.
    async fn see_through(self: &Rc<Self>, claim: &Rc<Claim>) {
        let refusal = match self.obtain(claim).await {
            Ok(()) if claim.state() != State::Ending => {
                claim.granted();
                let members = claim.members();
                if claim.mode == Mode::Shared {
                    // A former session of ours may share the lock, and would keep it. Only now is the server known to be there.
                    let _ = Box::pin(self.control.end_left_behind()).await;
                }
                for member in members {
                    self.complete(member).await;
                }
                return;
            }
            Ok(()) => {
                self.unlock(claim).await;
                withdrawn().into()
            }
            Err(refusal) => refusal,
        };
        // Who came from now on would be told how others' wait has ended.
        claim.enters(State::Ending);
        // A session that was given up must not go on waiting, or be granted the lock, for nobody. If this fails, release() sees to it.
        let _ = Box::pin(self.control.end_left_behind()).await;
        self.claims.remove(claim);
        for member in claim.dissolve() {
            member.enters(Phase::Refused(refusal.clone()));
        }
    }

    /// Takes the lock on the main session if it is free, else waits for it.
    async fn obtain(self: &Rc<Self>, claim: &Rc<Claim>) -> Result<(), AcquireError> {
        let is_tidy = || self.login.left_behind.borrow().is_empty();
        if claim.waits()
            && is_tidy()
            && let Some(slot) = self.waiting.slot_without_a_try(claim.key)
        {
            return self.waiting.wait(claim, Rc::new(slot), false).await;
        }
        let slots = &self.waiting.slots;
        let (mut slot, mut turn, mut stealing, mut has_tidied) = (None, None, None, false);
        let slot = loop {
            let holds = || !self.claims.all(|other| other.state() == State::Held).is_empty();
            match self.try_on_main(claim).await {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                // The server is there, and our own stolen locks may be what leaves no room for a main session: the thief's time runs on.
                Err(error) if claim.steals && error.kind == Kind::Connect && holds() => {}
                Err(error) => {
                    if claim.state() == State::Waiting {
                        claim.was_let_in();
                    }
                    return Err(error.into());
                }
            }
            if !is_tidy() && !std::mem::replace(&mut has_tidied, true) {
                // A former session of ours may have it. Should this fail, the lock is taken.
                let _ = Box::pin(self.control.end_left_behind()).await;
                continue;
            }
            if !claim.stands_in_line() {
                return Err(AcquireError::Busy);
            }
            if claim.steals {
                let begun = *stealing.get_or_insert_with(Instant::now);
                if self.waiting.steal(claim, begun).await? {
                    return Ok(());
                }
                continue;
            }
            // Who had to wait for the right to wait has looked at the lock once more: a connection may have become needless.
            let has_room = self.waiting.has_room();
            slot = slot
                .or_else(|| slots.clone().try_acquire_owned().ok())
                .filter(|_| has_room);
            if let Some(slot) = slot {
                break slot;
            }
            let new_turn = || Box::pin(slots.clone().acquire_owned());
            turn = has_room.then(|| turn.take().unwrap_or_else(new_turn));
            tokio::select! {
                biased;
                error = claim.ending() => return Err(error.into()),
                // The semaphore is never closed.
                Some(given) = OptionFuture::from(turn.as_mut()) => (slot, turn) = (given.ok(), None),
                () = until_next_look() => {}
            }
        };
        drop(turn);
        self.waiting.wait(claim, Rc::new(slot), true).await
    }

    /// Takes the lock on the main session if it is free. To PostgreSQL a session is one owner, which would be granted its own locks again: so it is
    /// asked only for what no claim has there.
    async fn try_on_main(&self, claim: &Rc<Claim>) -> Result<bool> {
        let main = self.main.session().await.inspect_err(|_| self.make_room())?;
        while let Some(other) = self.claims.other_at(&main, claim) {
            if other.state() != State::Ending {
                return Ok(false);
            }
            other.gone().await;
        }
        claim.moves_to(Some(&main));
        let turn = main.tries.acquire().await;
        if claim.state() == State::Ending {
            claim.moves_to(None);
            return Err(withdrawn());
        }
        let call = |verb| main.call(verb, claim.mode, claim.key, None);
        let tried = uncancelled(async |again| {
            if again {
                // It may have taken the lock before it was cancelled, and would have it twice.
                call(Verb::Free).await?;
            }
            call(Verb::Try).await
        });
        let tried = tried.await;
        drop(turn);
        if matches!(tried, Ok(true)) && main.is_open() {
            return Ok(true);
        }
        if tried.is_err() {
            // Whatever it had done before.
            self.free(&main, claim).await;
        }
        claim.moves_to(None);
        match tried? {
            true => Err(main.lost()),
            false => Ok(false),
        }
    }

    /// Makes a grant of the server a hold, with a token if one is wanted.
    async fn complete(self: &Rc<Self>, request: Rc<Request>) {
        if let Some(session) = request.held_at() {
            query::rename(&session, &request, &self.login.context.identity).await;
        }
        if !request.ask.fenced {
            return Self::settle(&request, None);
        }
        let this = self.clone();
        tokio::task::spawn_local(async move {
            let token = tokio::select! {
                biased;
                error = request.withdrawal() => Err(error),
                token = this.token(&request) => token,
            };
            match token {
                Ok(token) => Self::settle(&request, Some(token)),
                Err(error) => {
                    this.give_back(&request).await;
                    // Unless its session has ended meanwhile.
                    if request.is_asking() {
                        request.enters(Phase::Refused(error.into()));
                    }
                }
            }
        });
    }

    /// A token that was drawn while the lock was held: one of later would be larger than that of the next holder.
    async fn token(&self, request: &Rc<Request>) -> Result<u64> {
        let token = self.tokens.next(&self.control, request).await?;
        if let Some(session) = request.held_at() {
            session.ping().await?;
        }
        Ok(token)
    }

    fn settle(request: &Request, token: Option<u64>) {
        if !request.is_asking() {
            return; // Its session has ended meanwhile.
        }
        request.enters(match request.held_at() {
            None => Phase::Lost,
            Some(session) => Phase::Held(Grant {
                token,
                // The session lives since then, and with it what it holds.
                leased_at: session.heard.get(),
            }),
        });
    }

    /// Gives the request's part of a claim back, and with the last part the lock. A connection that ends meanwhile has given it back as well,
    /// but nobody knows when.
    pub async fn give_back(self: &Rc<Self>, request: &Rc<Request>) -> Phase {
        let Some((claim, session)) = request.claim().zip(request.held_at()) else {
            return Phase::Lost;
        };
        if !claim.leave(request) {
            let phase = self.unlock(&claim).await;
            claim.dissolve();
            return phase;
        }
        if session.is_named_for(claim.key)
            && let Some(other) = claim.members().last()
        {
            query::rename(&session, other, &self.login.context.identity).await;
            // Who asks after the release sees that.
            let _ = session.ping().await;
        }
        match session.is_open() {
            true => Phase::Over(Released::Freed),
            false => Phase::Lost,
        }
    }

    async fn unlock(self: &Rc<Self>, claim: &Rc<Claim>) -> Phase {
        let Some(session) = claim.session() else {
            return Phase::Lost;
        };
        let freed = self.free(&session, claim).await;
        self.claims.remove(claim);
        if freed.is_some() && session.purpose == Purpose::Wait {
            self.waiting.give_back(session);
            self.tidy_soon();
        }
        match freed {
            Some(true) => Phase::Over(Released::Freed),
            Some(false) => Phase::Over(Released::NotHeld),
            None => Phase::Lost,
        }
    }

    /// Whether the session had the lock, which it has no more. `None`: the session has ended.
    async fn free(&self, session: &Session, claim: &Claim) -> Option<bool> {
        let free = async |again| Ok(session.call(Verb::Free, claim.mode, claim.key, None).await? || again);
        let is_other_hold = |other: &Claim| other.state() == State::Held && other.is_at(session);
        loop {
            // If it was cancelled after it had done its work, the next one finds nothing.
            match uncancelled(free).await {
                Ok(freed) => return Some(freed),
                Err(Fault::Gone(_)) => return None,
                // The end of the session would cost the other locks there. Rights come back.
                Err(_) if !self.claims.all(is_other_hold).is_empty() => until_next_look().await,
                Err(Fault::Cancelled(error) | Fault::Refused(error)) => session.cut(error),
            }
        }
    }

    /// A session has ended, and with it what it held.
    fn lose(&self, session: SessionId, why: &Error) {
        let held = |claim: &Claim| claim.state() == State::Held && claim.session().is_some_and(|at| at.id == session);
        for claim in self.claims.all(held) {
            self.claims.remove(&claim);
            for request in claim.dissolve() {
                let was_held = matches!(request.phase(), Phase::Held(_));
                if was_held || request.is_asking() {
                    request.enters(Phase::Lost);
                }
                if was_held {
                    self.login.context.lose(&request.ask, &why.message, why.cause.clone());
                }
            }
        }
    }
}
