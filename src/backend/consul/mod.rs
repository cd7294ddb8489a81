//! Locks on Consul 1.8 or newer, over its HTTP API.
//!
//! # The invariant, and which file keeps it
//!
//! **Whoever believes in a hold has its leader key locked by a session that cannot end before the belief does.** The leader key is
//! `IPC-Mutex-RPM/<id>/leader`, as for 1.1.2. A reader's may be locked by another process's session, which can end early: so a writer also waits
//! until the readers' own keys are gone.
//!
//! 1. *Which session.* An exclusive hold's leader key is locked by a session of its process. That of shared holds is locked by one session which
//!    all readers renew, and which has the longest time to live of all theirs: a reader that has a longer one brings its own, and one whose
//!    session it is hands it on when it leaves, unless the others are too quick for that ([`session`], [`acquire`], [`release`]).
//! 2. *Belief.* A hold is believed in for one `ttl` after a renewal that is proven: the leader of the cluster was the same before it was sent
//!    and after a consistent read that followed it. A session that has just come to lock the readers' leader key counts from the look that shows it, where
//!    the lock delay lasts as long as the belief. What is asked or waits for its turn in this process proves nothing ([`renewal`]).
//! 3. *The end.* Nobody is declared dead before it has stopped to believe: a renewal counts only after the process has answered the ping of
//!    whoever asks, so a ping without an answer for one `ttl` proves that it did not renew ([`liveness`]). A session that Consul ends early keeps
//!    its leader keys closed for as long ([`session`]).
//! 4. *No late message.* Nothing is written but in a transaction that checks what its author read or expects. One that makes a place or a hold
//!    also checks that the process's own key is as it was, the fence, so it is refused after its author gave up ([`http::txn`], [`session`]).
//!    An ask that has begun to leave finishes that before it asks again ([`acquire`]). So the next ask can have the same key names ([`super::slots`]).
//!    This takes each request to be sent once. A balancer that repeats one can deliver the first copy after the second was answered: users must turn that off.
//!
//! Around it:
//!
//! * **First come, first served.** The order in which Consul created the places in `queue/` is the queue. Each waiter looks at the place before its
//!   own; a reader skips other readers. With nobody left before it, it looks at the leader key or the readers' keys ([`view`], [`http`]).
//!   Whoever leaves moves the leader key to the session of the first in line and deletes its place, in one transaction. If that is refused
//!   again and again, it only unlocks the key ([`release`]). A thief moves it to its own session, whoever has it locked ([`acquire`]).
//! * **Clearing away** ends when the server has confirmed it, or with the sessions. No failure ends it: the runtime asks again.
//! * **The agent is spared**: a blocking query runs to its end, because Consul counts it until then, and a process that is refused a connection
//!   makes do with fewer ([`http`]). The asks of a process for one lock share their reads ([`sight`]).
//! * **A fencing token** is an index of Consul's log: the one at which the grant was written.
//!
//! [`process`] has what this process knows of its own asks, [`keys`] what stands on the server, [`legacy`] all that only 1.1.2 needs.
//! The files use each other in one direction: keys, http, session, entries, view, sight, legacy, process, renewal, liveness, release, steps, acquire.
//! The tests in `interleavings/` try every order in which the messages of two processes can arrive.

mod acquire;
mod entries;
mod http;
#[cfg(test)]
mod interleavings;
mod keys;
mod legacy;
mod liveness;
mod process;
mod release;
mod renewal;
mod session;
mod sight;
mod steps;
mod view;

use super::{AcquireError, Attempt, Backend, Context, Grant, LockRequest, Owner, Released, Snapshot, Snapshots};
use crate::clock;
use crate::core::lease::LeaseConfig;
use crate::error::{Error, Result};
use crate::url::Server;
use async_trait::async_trait;
use http::Lane;
use http::txn::Pair;
use process::Consul;
use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use view::View;

/// An answer this fresh is as good as a new one.
const FRESH: Duration = Duration::from_secs(1);

/// Connects to the server, makes the sessions of this process there, and so learns whether token and permissions will do.
///
/// `Kind::Connect` if nobody answers within `connect_timeout` or the cluster has no leader, `Kind::Tls`, `Kind::Auth` if the
/// token lacks `key_prefix "IPC-Mutex-RPM/"` or `session` write permission, `Kind::Server` if it is not Consul.
pub async fn connect(server: &Server, context: Context) -> Result<Rc<dyn Backend>> {
    let consul = Consul::new(server, context)?;
    consul.greet().await?;
    Ok(consul)
}

impl Consul {
    /// Sees that a Consul server with a leader answers, and that this process has sessions there.
    async fn greet(&self) -> Result<()> {
        let greeting = async {
            session::insist(&self.link, || self.link.leader(Lane::Renewal)).await?;
            self.sessions().await?;
            self.watch();
            Ok(())
        };
        let greeted = tokio::time::timeout(self.link.patience, greeting).await;
        greeted.unwrap_or_else(|_| Err(self.no_answer()))
    }

    fn no_answer(&self) -> Error {
        self.link.peer.silence(self.link.patience).error
    }
}

#[async_trait(?Send)]
impl Backend for Consul {
    fn terms(&self) -> LeaseConfig {
        let ttl = self.options.ttl;
        let renew_every = ttl / 2;
        LeaseConfig { ttl, renew_every }
    }

    fn answered_recently(&self) -> bool {
        let is_fresh = |at| clock::now().since(at) < FRESH;
        self.link.answered.get().is_some_and(is_fresh) && self.lively_sessions().is_some()
    }

    async fn ping(&self) -> Result<()> {
        self.greet().await
    }

    async fn acquire(&self, ask: Rc<LockRequest>) -> Result<Grant, AcquireError> {
        match ask.attempt {
            Attempt::Wait | Attempt::Steal => self.strive(&ask).await,
            Attempt::Try => {
                let _turn = self.link.tries.acquire().await;
                let answer = tokio::time::timeout(self.link.patience, self.strive(&ask)).await;
                // Nobody withdraws a try that was refused.
                if answer == Ok(Err(AcquireError::Busy)) {
                    self.slots.leave(&ask.owner);
                }
                answer.unwrap_or_else(|_| Err(AcquireError::Unavailable(self.no_answer())))
            }
        }
    }

    async fn release(&self, ask: Rc<LockRequest>) -> Result<Released> {
        self.give_back(&ask).await
    }

    async fn renew(&self, asks: Vec<Rc<LockRequest>>) -> Result<Vec<Owner>> {
        let gone = self.renew_all(&asks).await;
        self.watch();
        gone
    }

    async fn query(&self, id: Arc<str>) -> Result<Snapshot> {
        Ok(self.sights.of(&id, &self.link).view().await?.snapshot())
    }

    /// In one read, as Consul knows no pages.
    async fn list(&self, _known: BTreeSet<Arc<str>>) -> Result<Snapshots> {
        let mut locks: BTreeMap<Arc<str>, Vec<Pair>> = BTreeMap::new();
        let path = keys::path(keys::ALL);
        let read = tokio::time::timeout(self.link.patience, self.link.read(Lane::Call, &path)).await;
        for pair in read.map_err(|_| self.no_answer())?? {
            if let Some(id) = keys::lock_of(&pair.key).map(Arc::from) {
                locks.entry(id).or_default().push(pair);
            }
        }
        let snapshot = |(id, pairs): (&Arc<str>, &Vec<Pair>)| (id.clone(), View::new(id, pairs).snapshot());
        Ok(locks.iter().map(snapshot).collect())
    }

    /// Leaves nothing behind: unlocked leader keys are deleted unless 1.1.2 processes have sessions for them, the sessions
    /// end, and with them whatever they still lock. Only a session that others may read under stays.
    async fn close(&self) {
        self.closed.set(true);
        // What does not get done in time, the server does at the end of the sessions' time to live.
        let _ = tokio::time::timeout(self.link.patience, async {
            let sessions = self.sessions.borrow_mut().take();
            legacy::delete_unwatched(&self.link, self.unlocked.take()).await;
            // Those that are being made are ended by whoever makes them.
            let _ = self.establishing.join(ready(Err(self.link.closed().into()))).await;
            if let Some(sessions) = sessions {
                sessions.ended.set(true);
                sessions.destroy(&self.link).await;
            }
            self.background.done().await;
        })
        .await;
        self.upset.notify_waiters();
        self.link.retire();
    }
}
