//! Semaphores, made of advisory locks.
//!
//! 1. The requests of a process stand in a [`Line`]. If nobody waits, one statement tries to take as many [slots] as they weigh together.
//! 2. Those that do not fit wait for the *turnstile* together. That is an ordinary lock, which gives the order between processes.
//! 3. The holder of the turnstile collects slots. No other waiter keeps any, so nothing deadlocks. A release wakes it by `NOTIFY`. A crash sends
//!    nothing, so it also polls.
//! 4. With all its slots, a request takes its *badge* on the same session. That is an ordinary lock too, and provides token, lease and loss.
//!
//! A try is refused while a process waits for the turnstile, even if both would fit. Of another process, a query shows only the first waiter, without
//! its weight.

mod line;
mod slots;

use self::line::{Line, Lines, Member};
use super::locks::Locks;
use super::parts::{self, lost};
use crate::mutex::query::OwnRequest;
use ipc_mutex_backend::task::background::Detached;
use ipc_mutex_backend::{AcquireError, Attempt, Grant, LockRequest, Owner, Released};
use ipc_mutex_core::error::{Error, Result};
use ipc_mutex_core::mode::Permits;
use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;

/// The requests of this process for permits.
pub struct Semaphores {
    locks: Rc<Locks>,
    lines: Rc<Lines>,
    members: RefCell<HashMap<Owner, Rc<Member>>>,
}

impl Semaphores {
    pub fn new(locks: &Rc<Locks>) -> Self {
        Self {
            locks: locks.clone(),
            lines: Rc::default(),
            members: RefCell::default(),
        }
    }

    /// Takes permits or waits for them, in the order of the first polls. A repeated call starts over.
    pub async fn acquire(&self, request: &Rc<LockRequest>, wanted: Permits) -> Result<Grant, AcquireError> {
        if self.member(request).is_some() {
            Box::pin(self.release(request)).await?;
        }
        let line = self.lines.of(&self.locks, &request.id);
        if request.attempt == Attempt::Try && line.has_waiters() {
            // An earlier waiter may only be waiting for the server's answer, not for a holder. So the line is checked again after a round trip.
            self.locks.main.session().await?.confirm().await.map_err(Error::from)?;
            if line.has_waiters() {
                return Err(AcquireError::Busy);
            }
        }
        let outcome = self.obtain(&line, request, wanted).await;
        match outcome {
            Ok(_) => {}
            // The runtime sends no release after `Busy`, so the request is cleaned up here.
            Err(AcquireError::Busy) => _ = Box::pin(self.release(request)).await?,
            // If this release fails, the next call for the request repeats it.
            Err(_) => {
                request.refused();
                _ = Box::pin(self.release(request)).await;
            }
        }
        outcome
    }

    async fn obtain(&self, line: &Rc<Line>, request: &Rc<LockRequest>, wanted: Permits) -> Result<Grant, AcquireError> {
        let (member, admitted) = line.enter(request, wanted);
        self.members.borrow_mut().insert(request.owner.clone(), member.clone());
        let mut admission = admitted.await.map_err(|_| lost(request))??;
        let grant = parts::take_key(&self.locks, request, admission.badge, true).await?;
        member.settled().await;
        admission.earlier_grants().await;
        match parts::session_of(&self.locks, request) {
            Some(session) if session.id == admission.session => Ok(grant),
            _ => Err(lost(request).into()),
        }
    }

    /// Frees the badge, the slots and the place in line. A failure of one does not stop the others.
    pub async fn release(&self, request: &LockRequest) -> Result<Released> {
        let leave = async {
            if let Some(member) = self.member(request) {
                Detached::new(member.leave()).await;
            }
        };
        let (badge, ()) = tokio::join!(parts::release_keys(&self.locks, request), leave);
        self.members.borrow_mut().remove(&request.owner);
        // The slots or the turnstile may be on a session whose connection has broken or was given up. `clear` ends such sessions at the server.
        parts::clear(&self.locks, request).await?;
        badge
    }

    /// See [`ipc_mutex_backend::Backend::abandon`].
    pub fn abandon(&self, request: &LockRequest) -> bool {
        self.member(request).is_none() && parts::abandon_keys(&self.locks, request)
    }

    /// Adds the waiters to what a query shows.
    pub fn show_waiters(&self, own: &mut Vec<OwnRequest>) {
        self.lines.all().iter().for_each(|line| line.show_waiters(own));
    }

    fn member(&self, request: &LockRequest) -> Option<Rc<Member>> {
        self.members.borrow().get(&request.owner).cloned()
    }
}
