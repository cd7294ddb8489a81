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
//!    the lock delay lasts as long as the belief. What is asked or waits for its turn in this process proves nothing ([`session::manager`], [`renewal`]).
//! 3. *The end.* Nobody is declared dead before it has stopped to believe: a renewal counts only after the process has answered the ping of
//!    whoever asks, so a ping without an answer for one `ttl` proves that it did not renew ([`session::suspects`]). A session that Consul ends early keeps
//!    its leader keys closed for as long ([`session`]).
//! 4. *No late message.* Nothing is written but in a transaction that checks what its author read or expects. One that makes a place or a hold
//!    also checks that the process's own key is as it was, the fence, so it is refused after its author gave up ([`client::txn`], [`session`]).
//!    A lock request that has begun to leave finishes that before it asks again ([`acquire`]). So the next lock request can have the same key names ([`ipc_mutex_admission::slots`]).
//!    This takes each request to be sent once. A balancer that repeats one can deliver the first copy after the second was answered: users must turn that off.
//!
//! Around it:
//!
//! * **First come, first served.** The order in which Consul created the places in `queue/` is the queue. Each waiter looks at the place before its
//!   own; a reader skips other readers. With nobody left before it, it looks at the leader key or the readers' keys ([`mutex::view`], [`client`]).
//!   Whoever leaves moves the leader key to the session of the first in line and deletes its place, in one transaction. If that is refused
//!   again and again, it only unlocks the key ([`release`]). A thief moves it to its own session, whoever has it locked ([`acquire`]).
//! * **Clearing away** ends when the server has confirmed it, or with the sessions. No failure ends it: the runtime asks again.
//! * **The agent is spared**: a blocking query runs to its end, because Consul counts it until then, and a process that is refused a connection
//!   makes do with fewer ([`client`]). The lock requests of a process for one lock share their reads ([`mutex::shared_read`]).
//! * **A fencing token** is an index of Consul's log: the one at which the grant was written.
//!
//! Requests for permits enter together, see [`ipc_mutex_admission`]. Their holds are shared holds.
//!
//! Imports go one way: [`mutex`] (the lock protocol) to [`session`] (liveness) to [`client`] (HTTP).
//! The tests in `tests/interleavings/` try every order in which the messages of two processes can arrive.

mod client;
mod mark;
mod mutex;
pub mod options;
mod reservation;
mod scheme;
mod session;
#[cfg(test)]
mod tests;

use async_trait::async_trait;
use client::link::Link;
use client::plain_keys::PlainKeys;
use client::route::Priority;
use ipc_mutex_backend::url::Server;
use ipc_mutex_backend::{
    AcquireError, Backend, BackendTerms, Capabilities, Context, Descriptor, Extent, Grant, LockRequest, MarkStorage,
    Owner, RecordStorage, Released, Snapshot, Snapshots,
};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::Result;
use ipc_mutex_core::lease::LeaseConfig;
use mutex::state::Mutexes;
use mutex::{acquire, legacy, permits, query, release, renewal, watch};
use session::api;
use session::manager::SessionManager;
use session::suspects::Suspects;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

pub static STORE: Descriptor = Descriptor {
    scheme: &scheme::SCHEME,
    capabilities: |_| Capabilities::default(),
    connect: |server, context| Box::pin(connect(server, context)),
};

/// An answer this fresh is as good as a new one.
const FRESH: Duration = Duration::from_secs(1);
/// The pause before a process that connects asks a full agent again.
const FULL_AGENT_PAUSE: Duration = Duration::from_millis(200);

/// Connects to the server, makes the sessions of this process there, and so learns whether token and permissions will do.
///
/// `Kind::Connect` if nobody answers within `connect_timeout` or the cluster has no leader, `Kind::Tls`, `Kind::Auth` if the
/// token lacks `key_prefix "IPC-Mutex-RPM/"` or `session` write permission, `Kind::Server` if it is not Consul.
pub async fn connect(server: &Server, context: Context) -> Result<Rc<dyn Backend>> {
    let consul = Consul::new(server, context)?;
    consul.greet(consul.link.timeout).await?;
    Ok(consul)
}

/// One Consul server, for all locks of this process.
pub struct Consul {
    link: Rc<Link>,
    session: Rc<SessionManager>,
    mutexes: Rc<Mutexes>,
    plain_keys: PlainKeys,
}

impl Consul {
    fn new(server: &Server, context: Context) -> Result<Rc<Self>> {
        let link = Link::to(server)?;
        let session = SessionManager::new(link.clone(), context.identity.clone(), server.options.clone());
        let mutexes = Mutexes::new(&session, Suspects::new(session.clone()), context);
        Ok(Rc::new(Self {
            plain_keys: PlainKeys::new(link.clone()),
            link,
            session,
            mutexes,
        }))
    }

    /// Sees that a Consul server with a leader answers, and that this process has sessions there.
    ///
    /// Waits up to `patience` for an agent that is at its limit of connections. Only the first greeting needs that: it has no open connection to
    /// fall back on, and the runtime does not repeat it.
    async fn greet(&self, patience: Duration) -> Result<()> {
        let begun = clock::now();
        let greeting = async {
            while let Err(fault) = api::insist(&self.link, || self.link.leader(Priority::Renewal)).await {
                // The last refusal must arrive in time, or the caller would hear of a silent server.
                if !fault.is_agent_full || clock::now().since(begun) + 2 * FULL_AGENT_PAUSE >= patience {
                    return Err(fault.into());
                }
                clock::sleep(FULL_AGENT_PAUSE).await;
            }
            self.session.sessions().await?;
            watch::watch(&self.mutexes);
            Ok(())
        };
        let greeted = tokio::time::timeout(self.link.timeout, greeting).await;
        greeted.unwrap_or_else(|_| Err(self.link.no_answer()))
    }
}

#[async_trait(?Send)]
impl Backend for Consul {
    fn terms(&self) -> BackendTerms {
        let ttl = self.session.options.ttl;
        let renew_every = ttl / 2;
        BackendTerms::new(LeaseConfig { ttl, renew_every })
    }

    fn answered_recently(&self) -> bool {
        let is_fresh = |at| clock::now().since(at) < FRESH;
        self.link.answered.get().is_some_and(is_fresh) && self.session.lively_sessions().is_some()
    }

    async fn ping(&self) -> Result<()> {
        self.greet(Duration::ZERO).await
    }

    async fn acquire(&self, request: Rc<LockRequest>) -> Result<Grant, AcquireError> {
        match request.mode.permits() {
            Some(_) => Box::pin(permits::acquire(&self.mutexes, &request)).await,
            None => acquire::acquire(&self.mutexes, &request).await,
        }
    }

    async fn release(&self, request: Rc<LockRequest>) -> Result<Released> {
        release::give_back(&self.mutexes, &request).await
    }

    async fn renew(&self, requests: Vec<Rc<LockRequest>>) -> Result<Vec<Owner>> {
        let gone = renewal::renew_all(&self.mutexes, &requests).await;
        watch::watch(&self.mutexes);
        gone
    }

    async fn query(&self, id: Arc<str>, _extent: Extent) -> Result<Snapshot> {
        query::one(&self.mutexes, &id).await
    }

    fn marks(&self) -> &dyn MarkStorage {
        &self.plain_keys
    }

    fn records(&self) -> Option<&dyn RecordStorage> {
        Some(&self.plain_keys)
    }

    async fn list(&self, _known: BTreeSet<Arc<str>>, _prefixes: &[String]) -> Result<Snapshots> {
        query::all(&self.mutexes).await
    }

    /// Leaves nothing behind: unlocked leader keys are deleted unless 1.1.2 processes have sessions for them.
    async fn close(&self) {
        let cleanup = legacy::delete_unwatched(&self.link, self.mutexes.unlocked.take());
        self.session.close(cleanup).await;
        self.link.retire();
    }
}
