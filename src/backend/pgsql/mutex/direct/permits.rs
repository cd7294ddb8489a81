//! Semaphores, made of advisory locks.
//!
//! 1. If nobody waits, a request tries to take as many [slots](super::slots) as it weighs.
//! 2. Otherwise it waits for the *turnstile*, an ordinary lock, which gives the order. Further requests of its process line up in the process.
//! 3. The holder of the turnstile collects slots. No other waiter keeps any, so nothing deadlocks. A release wakes it by `NOTIFY`. A crash sends
//!    nothing, so it also polls.
//! 4. With all its slots, the request takes its *badge* on the same session. That is an ordinary lock too, and provides token, lease and loss.

use super::slots::Slots;
use super::{Direct, lost};
use crate::backend::pgsql::client::fault::{self, Fault};
use crate::backend::pgsql::mutex::query::OwnRequest;
use crate::backend::pgsql::session::dedicated::Session;
use crate::backend::task::background::Detached;
use crate::backend::{AcquireError, Attempt, Grant, LockRequest, Owner, Released, Stage};
use crate::core::mode::{Mode, Permits};
use crate::error::{Error, Result};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::timeout;

/// How often the first waiter looks for the slots of a dead holder.
const POLL: Duration = Duration::from_millis(250);
/// The payload is the key of the turnstile.
const CHANNEL: &str = "ipc_mutex_permits";

/// The semaphores for which this process has requests.
#[derive(Default)]
pub struct Semaphores {
    by_id: RefCell<HashMap<Arc<str>, Rc<Semaphore>>>,
    /// The session that has run `LISTEN`.
    listener: RefCell<Weak<Session>>,
}

struct Semaphore {
    slots: Slots,
    /// One request acquires at a time.
    line: Arc<Mutex<()>>,
    members: RefCell<HashMap<Owner, Rc<Member>>>,
}

struct Member {
    request: Rc<LockRequest>,
    /// The request for the turnstile.
    turn: Rc<LockRequest>,
    /// Kept until the turnstile is released: on the session that holds it, the next request would pass all waiters.
    first_in_line: Cell<Option<OwnedMutexGuard<()>>>,
}

impl Semaphores {
    fn enter(&self, request: &Rc<LockRequest>) -> (Rc<Semaphore>, Rc<Member>) {
        let new = || {
            Rc::new(Semaphore {
                slots: Slots::new(&request.id),
                line: Arc::default(),
                members: RefCell::default(),
            })
        };
        let semaphore = self
            .by_id
            .borrow_mut()
            .entry(request.id.clone())
            .or_insert_with(new)
            .clone();
        let member = Rc::new(Member {
            request: request.clone(),
            turn: Rc::new(turn_of(request)),
            first_in_line: Cell::new(None),
        });
        semaphore
            .members
            .borrow_mut()
            .insert(request.owner.clone(), member.clone());
        (semaphore, member)
    }

    fn semaphore_of(&self, request: &LockRequest) -> Option<Rc<Semaphore>> {
        let semaphore = self.by_id.borrow().get(&request.id).cloned();
        semaphore.filter(|semaphore| semaphore.members.borrow().contains_key(&request.owner))
    }

    fn leave(&self, request: &LockRequest) {
        let Some(semaphore) = self.semaphore_of(request) else {
            return;
        };
        semaphore.members.borrow_mut().remove(&request.owner);
        if semaphore.members.borrow().is_empty() {
            self.by_id.borrow_mut().remove(&request.id);
        }
    }

    /// Adds the waiters to what a query shows, each in the place of its request for the turnstile.
    pub fn show_waiters(&self, own: &mut Vec<OwnRequest>) {
        for semaphore in self.by_id.borrow().values() {
            let members = semaphore.members.borrow();
            for member in members
                .values()
                .filter(|member| member.request.stage() == Stage::Waiting && member.request.has_waited())
            {
                let request = member.request.clone();
                match own.iter_mut().find(|each| Rc::ptr_eq(&each.request, &member.turn)) {
                    Some(turn) => (turn.since, turn.request) = (request.since, request),
                    None => own.push(OwnRequest {
                        key: semaphore.slots.keys.turnstile(),
                        pid: None,
                        is_waiting: true,
                        token: None,
                        since: request.since,
                        request,
                    }),
                }
            }
        }
    }
}

fn turn_of(request: &LockRequest) -> LockRequest {
    let owner = Owner(format!("{}-turn", request.owner.0).into());
    LockRequest::new(
        request.id.clone(),
        owner,
        Mode::Exclusive,
        Attempt::Wait,
        request.lease.terms,
    )
    .fenced(false)
    .shown_as(request.label.clone(), request.thread, request.since)
}

/// Takes permits or waits for them. A repeated call starts over.
pub async fn acquire(direct: &Direct, request: &Rc<LockRequest>, wanted: Permits) -> Result<Grant, AcquireError> {
    let attempt = async {
        if direct.semaphores.semaphore_of(request).is_some() {
            release(direct, request).await?;
        }
        let (semaphore, member) = direct.semaphores.enter(request);
        let outcome = Acquiring {
            direct,
            semaphore,
            member,
            wanted,
        }
        .run()
        .await;
        match outcome {
            Ok(_) => {}
            // No release follows.
            Err(AcquireError::Busy) => _ = release(direct, request).await?,
            // If this fails, the next call repeats it.
            Err(_) => {
                request.refused();
                _ = release(direct, request).await;
            }
        }
        outcome
    };
    let login = &direct.locks.group.login;
    match request.attempt {
        Attempt::Wait | Attempt::Steal => attempt.await,
        Attempt::Try => timeout(login.options.connect_timeout, attempt)
            .await
            .map_err(|_| fault::timed_out(login))?,
    }
}

/// Frees badge, slots and turnstile, each whatever becomes of the others.
pub async fn release(direct: &Direct, request: &LockRequest) -> Result<Released> {
    let badge = direct.release_keys(request).await;
    let slots = match direct.semaphores.semaphore_of(request) {
        Some(semaphore) => free_slots(direct, semaphore, request.owner.clone()).await,
        None => Ok(()),
    };
    let turnstile = direct.release_keys(&turn_of(request)).await;
    slots?;
    direct.semaphores.leave(request);
    // The slots may be on a session that was cut.
    direct.clear(request).await?;
    turnstile.and(badge)
}

/// See [`crate::backend::Backend::abandon`].
pub fn abandon(direct: &Direct, request: &LockRequest) -> bool {
    direct.semaphores.semaphore_of(request).is_none()
        && direct.abandon_keys(&turn_of(request))
        && direct.abandon_keys(request)
}

async fn free_slots(direct: &Direct, semaphore: Rc<Semaphore>, owner: Owner) -> Result<()> {
    let base = semaphore.slots.keys.base;
    match Detached::new(async move { semaphore.slots.free(&owner).await }).await {
        Ok(true) => {
            // NOTIFY commits, which may take long. If it fails, the waiter's next poll finds the slots.
            let (control, sql) = (direct.locks.control.clone(), format!("NOTIFY {CHANNEL}, '{base}'"));
            tokio::task::spawn_local(async move {
                control
                    .commit(async |session| session.execute(&sql).await, || None)
                    .await
            });
        }
        // The first waiter may have the turnstile on the same session.
        Ok(false) | Err(Fault::Gone(_)) => direct.locks.group.login.notifications.send(base),
        Err(fault) => return Err(fault.into()),
    }
    Ok(())
}

struct Acquiring<'a> {
    direct: &'a Direct,
    semaphore: Rc<Semaphore>,
    member: Rc<Member>,
    wanted: Permits,
}

impl Acquiring<'_> {
    async fn run(self) -> Result<Grant, AcquireError> {
        let (direct, request) = (self.direct, &self.member.request);
        self.line_up().await?;
        direct.locks.tidy_soon();
        let session = direct.locks.main.session().await?;
        // A former session of ours may have slots. Should this fail, they are taken.
        let _ = direct.locks.control.end_left_behind().await;
        let (session, slot) = match self.take_slots(&session, false).await? {
            Some(slot) => (session, slot),
            None if request.attempt == Attempt::Try => return Err(AcquireError::Busy),
            None => {
                free_slots(direct, self.semaphore.clone(), request.owner.clone()).await?;
                self.take_turnstile().await?;
                self.collect_slots().await?
            }
        };
        let badge = self.semaphore.slots.keys.badge(slot, self.wanted);
        let grant = direct.take_key(request, badge, true).await?;
        direct.release_keys(&turn_of(request)).await?;
        self.member.first_in_line.take();
        match self.session_of(request) {
            Some(held_at) if held_at.id == session.id => Ok(grant),
            _ => Err(lost(request).into()),
        }
    }

    async fn line_up(&self) -> Result<(), AcquireError> {
        let (line, request) = (&self.semaphore.line, &self.member.request);
        let first = match line.clone().try_lock_owned() {
            Ok(first) => first,
            Err(_) if request.attempt == Attempt::Try => {
                // The waiter before this try may only be waiting for the server.
                self.direct
                    .locks
                    .main
                    .session()
                    .await?
                    .confirm()
                    .await
                    .map_err(Error::from)?;
                line.clone().try_lock_owned().map_err(|_| AcquireError::Busy)?
            }
            Err(_) => {
                request.queued();
                line.clone().lock_owned().await
            }
        };
        self.member.first_in_line.set(Some(first));
        Ok(())
    }

    async fn take_slots(&self, session: &Rc<Session>, is_first: bool) -> Result<Option<i32>> {
        let (semaphore, session) = (self.semaphore.clone(), session.clone());
        let (owner, wanted) = (self.member.request.owner.clone(), self.wanted);
        self.member.request.sent();
        Ok(Detached::new(async move { semaphore.slots.take(&session, owner, wanted, is_first).await }).await?)
    }

    async fn take_turnstile(&self) -> Result<(), AcquireError> {
        let Member { request, turn, .. } = &*self.member;
        let taken = async {
            self.direct
                .take_key(turn, self.semaphore.slots.keys.turnstile(), true)
                .await?;
            turn.answered();
            Ok(())
        };
        let queued = async {
            turn.first_answer().await;
            request.queued();
            request.accepted();
            Ok(())
        };
        tokio::try_join!(taken, queued).map(drop)
    }

    async fn collect_slots(&self) -> Result<(Rc<Session>, i32)> {
        let (locks, base) = (&self.direct.locks, self.semaphore.slots.keys.base);
        let session = locks.main.session().await?;
        let mut can_listen = true;
        while self.session_of(&self.member.turn).is_some() {
            can_listen = can_listen && self.listen().await.is_ok();
            let mut releases = locks.group.login.notifications.subscribe();
            if let Some(slot) = self.take_slots(&session, true).await? {
                return Ok((session, slot));
            }
            let _ = timeout(POLL, async {
                while releases.recv().await.is_ok_and(|key| key != base) {}
            })
            .await;
        }
        Err(lost(&self.member.request))
    }

    /// Uses the session for tokens, which the request needs anyway.
    async fn listen(&self) -> Result<()> {
        let (control, listener) = (&self.direct.locks.control, &self.direct.semaphores.listener);
        if listener.borrow().upgrade().is_none_or(|session| !session.is_open()) {
            let session = control.tokens.session().await?;
            control
                .patiently(&session, session.execute(&format!("LISTEN {CHANNEL}")))
                .await?;
            listener.replace(Rc::downgrade(&session));
        }
        Ok(())
    }

    /// The session that holds the badge or the turnstile.
    fn session_of(&self, request: &LockRequest) -> Option<Rc<Session>> {
        self.direct.locks.parts(&request.owner).next()?.held_at()
    }
}
