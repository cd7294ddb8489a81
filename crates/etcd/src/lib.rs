//! Locks on etcd 3.4 and later.
//!
//! # What always holds, and where it is kept
//!
//! 1. **Who holds a lock is told by its main key and nothing else** ([`mutex::keys`]): it exists while anybody holds the lock. Its value
//!    names the exclusive holder, or says that readers are in, who have a key each. It is only ever changed by a transaction whose conditions
//!    say that it still is what its author read ([`acquire`], [`release`]), but for a theft, which puts it over whatever it says and
//!    deletes the readers' keys. 1.1.2 takes the lock by creating it.
//! 2. **A hold lives under its process's lease** ([`session`]): what a dead process held or waited for goes with its lease. Where readers of several
//!    processes share a lock, the main key lives under a lease that all of them renew ([`session::common_leases`]).
//! 3. **A hold is believed in for as long as a lease that is proven to be renewed cannot have ended.** An answer to a
//!    keep-alive proves nothing by itself; what does is in [`session::lease`].
//! 4. **First come, first served**: the queue's order is that of the places' create revisions. A waiter watches the place before its
//!    own; a reader skips other readers. With nobody left before it, it watches the main key ([`acquire`], [`client::watch`]). Whoever releases gives the
//!    main key to the first waiter, by putting it with that waiter's value and lease and deleting its place, in one transaction. If the first waiter
//!    keeps changing, it only deletes the key, and the queue keeps newcomers out ([`release`]).
//! 5. **A message that arrives late does nothing.** Every exchange may reach the server twice, and after its author gave up ([`client::link`]). One that may
//!    take something does nothing if a tombstone says that the request was withdrawn ([`mutex::state`]). A theft writes its own tombstone, so it takes effect
//!    once at most ([`acquire`]). No other request gets the key names of one of which a message may still arrive ([`ipc_mutex_admission::slots`]).
//! 6. **Clearing away ends when the server has confirmed it**, or with the lease. A failure never ends it ([`client::fault`]).
//! 7. **A fencing token is a revision**: that of the main key's last change or of a reader's key. Revisions only grow.
//!
//! The tests in `tests/interleavings/` try every order in which the messages of two processes can arrive.
//!
//! Requests for permits enter together, see [`ipc_mutex_admission`]. Their holds are shared holds.
//!
//! Imports go one way: [`mutex`] (the lock protocol) to [`session`] (leases) to [`client`] (gRPC).

mod client;
mod mark;
mod mutex;
mod reservation;
mod scheme;
mod session;
#[cfg(test)]
mod tests;

use async_trait::async_trait;
use client::channel;
use client::cluster::Cluster;
use futures_util::stream::{self, StreamExt};
use ipc_mutex_backend::url::Server;
use ipc_mutex_backend::{
    AcquireError, Backend, BackendTerms, Capabilities, Context, Descriptor, Extent, Grant, LockRequest, MarkStorage,
    Owner, RecordStorage, Released, Snapshot, Snapshots,
};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::lease::LeaseConfig;
use mark::Marks;
use mutex::state::Mutexes;
use mutex::{acquire, permits, query, release, renewal};
use reservation::Reservations;
use session::manager::SessionManager;
use std::collections::BTreeSet;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

pub static STORE: Descriptor = Descriptor {
    scheme: &scheme::SCHEME,
    capabilities: |_| Capabilities::default(),
    connect: |server, context| Box::pin(connect(server, context)),
};

/// How long to find out what a server is that is not etcd, or a tenth of `connect_timeout` if that is more.
const DOUBT: Duration = Duration::from_millis(500);
/// For how long an answer counts as a sign of life.
const RECENTLY: Duration = Duration::from_millis(100);

/// One etcd cluster, for all locks of this process.
pub struct Etcd {
    cluster: Rc<Cluster>,
    session: Rc<SessionManager>,
    mutexes: Rc<Mutexes>,
    marks: Marks,
    reservations: Reservations,
}

impl Etcd {
    fn new(server: &Server, context: Context) -> Rc<Self> {
        let cluster = Cluster::new(server, context.clone());
        let session = SessionManager::new(cluster.clone());
        let mutexes = Mutexes::new(&session, context);
        Rc::new(Self {
            marks: Marks::new(cluster.clone()),
            reservations: Reservations::new(cluster.clone()),
            cluster,
            session,
            mutexes,
        })
    }
}

/// Reaches the server, checks user and password, and that it can serve reads.
///
/// The session begins with the first acquire. Errors: `Connect`, `Auth`, `Tls`, `Server`.
pub async fn connect(server: &Server, context: Context) -> Result<Rc<dyn Backend>> {
    Ok(open(server, context).await?)
}

async fn open(server: &Server, context: Context) -> Result<Rc<Etcd>> {
    let deadline = Instant::now() + server.options.patience();
    let etcd = Etcd::new(server, context);
    match etcd.cluster.probe().await {
        Ok(()) => Ok(etcd),
        Err(fault) => Err(name_stranger(fault.into(), server, deadline).await),
    }
}

/// A connection that was made and cut may have been made with something else than etcd.
async fn name_stranger(error: Error, server: &Server, deadline: Instant) -> Error {
    if error.kind != Kind::Connect {
        return error;
    }
    let limit = DOUBT.max(server.options.connect_timeout / 10);
    let identify = |address| channel::identify(address, &server.options, limit);
    let mut found = pin!(stream::iter(&server.addresses).filter_map(identify));
    // Later, whoever waits for us would hear nothing at all.
    let better = timeout_at(deadline, found.next()).await;
    better.ok().flatten().unwrap_or(error)
}

#[async_trait(?Send)]
impl Backend for Etcd {
    fn terms(&self) -> BackendTerms {
        BackendTerms::new(LeaseConfig {
            ttl: self.cluster.ttl,
            renew_every: self.cluster.ttl / 3,
        })
    }

    fn answered_recently(&self) -> bool {
        self.cluster
            .answered
            .get()
            .is_some_and(|at| clock::now().since(at) < RECENTLY)
    }

    async fn ping(&self) -> Result<()> {
        Ok(self.cluster.probe().await?)
    }

    async fn acquire(&self, request: Rc<LockRequest>) -> Result<Grant, AcquireError> {
        match request.mode.permits() {
            Some(_) => Box::pin(permits::acquire(&self.mutexes, &request)).await,
            None => acquire::acquire(&self.mutexes, &request).await,
        }
    }

    async fn release(&self, request: Rc<LockRequest>) -> Result<Released> {
        Ok(release::give_back(&self.mutexes, &request).await?)
    }

    async fn renew(&self, requests: Vec<Rc<LockRequest>>) -> Result<Vec<Owner>> {
        renewal::renew_all(&self.mutexes, requests).await
    }

    async fn query(&self, id: Arc<str>, extent: Extent) -> Result<Snapshot> {
        query::one(&self.cluster, &id, extent).await
    }

    fn marks(&self) -> &dyn MarkStorage {
        &self.marks
    }

    fn records(&self) -> Option<&dyn RecordStorage> {
        Some(&self.reservations)
    }

    async fn list(&self, _known: BTreeSet<Arc<str>>, _prefixes: &[String]) -> Result<Snapshots> {
        query::all(&self.cluster).await
    }

    async fn close(&self) {
        self.mutexes.holds.borrow_mut().clear();
        let end = async {
            self.session.end().await;
            self.mutexes.commons.end_common().await;
            self.cluster.background.done().await;
        };
        // Errors are of no interest: what is left ends with the lease.
        let _ = timeout(self.cluster.link.limit, end).await;
        self.cluster.hub.close();
    }
}
