//! Leases: what a process's keys live under, and what proves that one was renewed.
//!
//! A node answers a keep-alive from its own table of leases as long as it takes itself for the leader, and one that was
//! stopped and goes on does so for a moment after another was elected. So a renewal counts only if a read through the majority that was
//! asked for after its answer was served in the same term: then nobody else was elected in between, and whoever is elected
//! later starts every lease anew with its full time. A keep-alive's header names the term of the last entry that its node had
//! applied *before* it renewed, and a node that has applied an entry of a term renews with no older leader than that of this term.
//!
//! Grants of leases, and transactions, are entries of the cluster's log: who has an answer knows that a majority has them.

use crate::client::cluster::{Cluster, whole_seconds};
use crate::client::fault::Fault;
use crate::client::link::Link;
use crate::client::login::Connection;
use crate::client::reads::probe;
use etcd_client::{LeaseGrantOptions, LeaseTimeToLiveOptions, ResponseHeader};
use ipc_mutex_backend::try_random_word;
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind};
use ipc_mutex_core::time::Moment;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic_prost::ProstCodec;

/// A keep-alive that a server has answered, or a grant.
#[derive(Debug, Clone, Copy)]
pub struct Renewal {
    pub lease: i64,
    pub sent: Moment,
    /// How long the lease lasts from then on.
    pub ttl: Duration,
    /// `None` for a grant, which needs no proof.
    term: Option<u64>,
}

impl Renewal {
    /// A lease that the server granted when it was asked at `sent`.
    pub fn granted(lease: i64, sent: Moment, ttl: Duration) -> Self {
        Self {
            lease,
            sent,
            ttl,
            term: None,
        }
    }

    pub fn is_grant(&self) -> bool {
        self.term.is_none()
    }

    /// Whether the leader renewed the lease, as shown by the `header` of a linearizable read or a write that was sent later.
    pub fn is_proven_by(&self, header: Option<&ResponseHeader>) -> bool {
        self.term.is_none() || self.term == header.map(ResponseHeader::raft_term)
    }
}

/// Keeps a lease alive once, which is still to be proven. [`Fault::LeaseGone`] if it has ended.
pub async fn keep_alive(link: &Link, lease: i64) -> Result<Renewal, Fault> {
    let sent = clock::now();
    let ask = || link.call(async |to: Arc<Connection>| Ok(ask_to_keep_alive(&to, lease).await?));
    let mut answer = ask().await?;
    // A leader that was paused says so of a lease that its successor has granted, until it has caught up. In doubt the lease has ended.
    if answer.ttl <= 0 && probe(link).await.is_ok() {
        answer = ask().await.unwrap_or(answer);
    }
    let ttl = duration(answer.ttl).ok_or(Fault::LeaseGone)?;
    let term = Some(answer.header.map_or(0, |header| header.raft_term));
    Ok(Renewal { lease, sent, ttl, term })
}

/// How long a lease lasts after each renewal. [`Fault::LeaseGone`] if it has ended.
pub async fn granted_ttl(link: &Link, lease: i64) -> Result<Duration, Fault> {
    let exchange = async |to: Arc<Connection>| to.client.lease_client().time_to_live(lease, None).await;
    let answer = link.call(exchange).await?;
    duration(answer.granted_ttl()).ok_or(Fault::LeaseGone)
}

/// How many keys live under a lease.
pub async fn keys_under(link: &Link, lease: i64) -> Result<usize, Fault> {
    let exchange = async |to: Arc<Connection>| {
        let options = LeaseTimeToLiveOptions::new().with_keys();
        to.client.lease_client().time_to_live(lease, Some(options)).await
    };
    Ok(link.call(exchange).await?.keys().len())
}

/// `None` for what etcd says of a lease that has ended.
fn duration(seconds: i64) -> Option<Duration> {
    let seconds = u64::try_from(seconds).ok().filter(|seconds| *seconds > 0)?;
    Some(Duration::from_secs(seconds))
}

/// The messages of etcd's `rpc.proto`, as far as is needed: etcd-client does not show the first answer's header.
#[derive(Clone, PartialEq, prost::Message)]
struct KeepAlive {
    #[prost(int64, tag = "1")]
    id: i64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct KeptAlive {
    #[prost(message, optional, tag = "1")]
    header: Option<Header>,
    #[prost(int64, tag = "3")]
    ttl: i64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Header {
    #[prost(uint64, tag = "4")]
    raft_term: u64,
}

async fn ask_to_keep_alive(to: &Connection, lease: i64) -> Result<KeptAlive, Status> {
    let mut client = Grpc::new(to.channel.clone());
    let ready = client.ready().await;
    ready.map_err(Status::from_error)?;
    let path = PathAndQuery::from_static("/etcdserverpb.Lease/LeaseKeepAlive");
    let request = tonic::Request::new(KeepAlive { id: lease });
    let answers = client.server_streaming(request, path, ProstCodec::<_, KeptAlive>::default());
    let answer = answers.await?.into_inner().message().await?;
    answer.ok_or_else(|| Status::unavailable("the stream of keep-alives ended"))
}

/// What a lease is for. Its number tells, so that whoever finds a key knows who keeps its lease alive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// All that one process has.
    Session,
    /// Keys that do not end with the process that asked for the lease.
    Common,
}

impl Purpose {
    pub fn of(lease: i64) -> Self {
        if lease & 1 == 0 { Self::Session } else { Self::Common }
    }

    /// Positive and not zero, which etcd takes for "choose one".
    pub fn new_number(self) -> Result<i64, Fault> {
        #[cfg(test)]
        if let Some(number) = LAST_NUMBER.get().map(|last| last + 2) {
            LAST_NUMBER.set(Some(number));
            return Ok(number + i64::from(self == Self::Common));
        }
        let random = try_random_word().map_err(|error| {
            Fault::Refused(Error::new(Kind::Server, "the system has no random numbers").because(error))
        })?;
        let even = (random << 1).cast_signed() & i64::MAX;
        Ok(even.max(2) + i64::from(self == Self::Common))
    }
}

/// Grants this lease, unless an earlier message of ours did.
async fn grant(link: &Link, new: Renewal) -> Result<(), Fault> {
    let seconds = whole_seconds(new.ttl);
    let exchange = async |to: Arc<Connection>| {
        let options = LeaseGrantOptions::new().with_id(new.lease);
        to.client.lease_client().grant(seconds, Some(options)).await
    };
    match link.call(exchange).await {
        Ok(_) | Err(Fault::LeaseExists) => Ok(()),
        Err(fault) => Err(fault),
    }
}

/// Ends a lease. If that fails, it ends by itself.
pub async fn revoke(link: &Link, lease: i64) {
    let exchange = async |to: Arc<Connection>| to.client.lease_client().revoke(lease).await;
    let _ = link.call(exchange).await;
}

/// A lease that ends with this value unless it is kept.
pub struct NewLease {
    cluster: Weak<Cluster>,
    pub granted: Renewal,
}

impl NewLease {
    /// Not cut off when the ask that it serves is withdrawn: a lease that nobody knows any more would stay for all its time.
    pub async fn grant(cluster: &Rc<Cluster>, purpose: Purpose, ttl: Duration) -> Result<NewLease, Fault> {
        let lease = NewLease {
            cluster: Rc::downgrade(cluster),
            granted: Renewal::granted(purpose.new_number()?, clock::now(), ttl),
        };
        let link = cluster.link.clone();
        // Of a grant that failed nobody knows whether it arrived: that lease ends too. So does one that nobody waits for any more.
        cluster
            .to_the_end(async move { grant(&link, lease.granted).await.map(|()| lease) })
            .await
    }

    /// It is needed from now on. Somebody else ends it, or its time does.
    pub fn keep(mut self) -> Renewal {
        self.cluster = Weak::new();
        self.granted
    }
}

impl Drop for NewLease {
    fn drop(&mut self) {
        let number = self.granted.lease;
        if let Some(cluster) = self.cluster.upgrade() {
            cluster
                .clone()
                .background
                .run(async move { revoke(&cluster.link, number).await });
        }
    }
}

#[cfg(test)]
thread_local! {
    /// The last lease number of a simulation, which needs the same numbers in every run.
    pub static LAST_NUMBER: std::cell::Cell<Option<i64>> = const { std::cell::Cell::new(None) };
}
