//! Requests to one Consul server. [`lanes`] has which connection they go over, [`txn`] the transactions, [`turns`] how many
//! connections there may be, [`fault`] what may go wrong on them.

mod batch;
mod client;
mod fault;
mod lanes;
mod retired;
mod token;
mod turns;
pub mod txn;
mod watch;

use crate::backend::SingleFlight;
use crate::clock;
use crate::core::time::Moment;
use crate::error::{Kind, Result};
use crate::options::{Credentials, Tls};
use crate::secret::Secret;
use crate::url::Server;
use batch::Batch;
use client::{Addresses, Connections, client, socket};
use fault::Peer;
use lanes::{Trouble, Way};
use reqwest::{Method, StatusCode};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use turns::Turns;
use txn::{Op, Outcome, Pair};
use watch::Query;

pub use fault::Fault;

/// How many requests that a call waits for are under way at a time. Consul allows 200 connections per client address by default
/// (`limits.http_max_conns_per_client`), for all processes of a machine.
const CALLS: usize = 8;
/// How many blocking queries of those who wait are under way at a time, each on a connection of its own.
const WAITS: usize = 16;
/// All connections but one are closed when they were not used for this long.
const IDLE: Duration = Duration::from_secs(5);
/// Pause before a request is repeated that the agent did not let pass.
const LIMITED: Duration = Duration::from_millis(100);

/// Who waits for the answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lane {
    /// A call. There are a few at a time.
    Call,
    /// A hold, whose renewal nothing may hold up. The request may be sent several times.
    Renewal,
}

/// An answer of the server that is not an error.
#[cfg_attr(test, derive(Hash))]
pub struct Reply {
    pub status: StatusCode,
    /// `X-Consul-Index`.
    pub index: u64,
    pub body: Vec<u8>,
}

/// The connections of one process to one server.
pub struct Link {
    /// One connection that is open from the first exchange on, also when the server has none left to give.
    lasting: RefCell<Connections>,
    lasting_turn: RefCell<Arc<Semaphore>>,
    /// Calls wait for it one at a time, or each step of a renewal would stand behind all of them.
    lasting_call: Semaphore,
    /// Those beside it while that one is busy, and for blocking queries.
    brief: RefCell<Connections>,
    trouble: Cell<Option<Trouble>>,
    calls: Rc<Turns>,
    waits: Rc<Turns>,
    /// Tries that have begun. Each needs several requests within its time, so the others wait here, before that time begins.
    pub tries: Semaphore,
    /// Reads and transactions of those who want a lock. The others wait here, so that no release waits behind thousands of them.
    pub taking: Arc<Semaphore>,
    /// The blocking queries of those who wait, by their paths.
    queries: RefCell<HashMap<String, Rc<Query>>>,
    /// How long a blocking query takes at most.
    read_wait: Duration,
    releases: Batch,
    looks: Batch,
    base: String,
    pub peer: Peer,
    server: Server,
    credentials: RefCell<Credentials>,
    next_token: SingleFlight<Result<Option<Secret>>>,
    /// How long to wait for anything that should be answered at once.
    pub patience: Duration,
    /// After how long without an answer a renewal is sent again.
    soon: Cell<Duration>,
    addresses: Arc<Addresses>,
    /// When the server last answered anything, unless that was that it has no leader.
    pub answered: Cell<Option<Moment>>,
    #[cfg(test)]
    simulated: std::cell::OnceCell<crate::backend::interleavings::Calls<Reply>>,
}

impl Link {
    /// Prepares the connections; none is made before the first request.
    pub fn new(server: &Server) -> Result<Self> {
        let name = server.addresses[0].to_string();
        let scheme = if server.options.tls == Tls::Off {
            "http"
        } else {
            "https"
        };
        let patience = server.options.patience();
        let addresses = Addresses::new(&server.addresses[0]);
        let client = |keep, idle, limit| client(server, &addresses, keep, idle, limit);
        Ok(Self {
            lasting: RefCell::new(client(1, None, patience)?),
            lasting_turn: RefCell::new(Arc::new(Semaphore::new(1))),
            lasting_call: Semaphore::new(1),
            brief: RefCell::new(client(CALLS, Some(IDLE), patience)?),
            trouble: Cell::new(None),
            calls: Turns::new(CALLS),
            waits: Turns::new(WAITS),
            tries: Semaphore::new(2 * CALLS),
            taking: Arc::new(Semaphore::new(CALLS)),
            queries: RefCell::default(),
            read_wait: server.options.read_wait,
            releases: Batch::new(CALLS / 2),
            looks: Batch::new(CALLS),
            base: match socket(server) {
                Some(_) => "http://localhost".to_owned(),
                None => format!("{scheme}://{name}"),
            },
            peer: Peer {
                name,
                token: Rc::default(),
                is_consul: Cell::new(false),
            },
            server: retired::without_function(server),
            credentials: RefCell::new(server.credentials.clone()),
            next_token: SingleFlight::default(),
            patience,
            soon: Cell::new((patience / 3).min(server.options.ttl / 8)),
            addresses,
            answered: Cell::new(None),
            #[cfg(test)]
            simulated: std::cell::OnceCell::new(),
        })
    }

    /// All requests go there instead of to the server.
    #[cfg(test)]
    pub fn simulate(&self, calls: crate::backend::interleavings::Calls<Reply>) {
        let _ = self.simulated.set(calls);
        self.soon.set(Duration::from_secs(3600));
    }

    /// Whom the server takes for the leader of the cluster. A [`Fault`] if there is none.
    pub async fn leader(self: &Rc<Self>, lane: Lane) -> Result<String, Fault> {
        let sent = Instant::now();
        let reply = self.request(lane, Method::GET, "/v1/status/leader", Vec::new()).await?;
        let leader: String = serde_json::from_slice(&reply.body).map_err(|error| self.peer.nonsense(error))?;
        if leader.is_empty() {
            self.answered.set(None);
            self.leave_agent(None, sent);
            let message = format!("the Consul cluster of {} has no leader", self.peer.name);
            return Err(Fault::without_effect(Kind::Connect, message));
        }
        self.peer.is_consul.set(true);
        Ok(leader)
    }

    /// The keys at this path, see [`super::keys::path`].
    pub async fn read(self: &Rc<Self>, lane: Lane, path: &str) -> Result<Vec<Pair>, Fault> {
        let reply = self.request(lane, Method::GET, path, Vec::new()).await?;
        self.pairs(&reply)
    }

    /// The keys in the answer to a read; with 404 there is none.
    pub fn pairs(&self, reply: &Reply) -> Result<Vec<Pair>, Fault> {
        if reply.status == StatusCode::NOT_FOUND {
            return Ok(Vec::new());
        }
        serde_json::from_slice(&reply.body).map_err(|error| self.peer.nonsense(error))
    }

    /// Whether none of these keys exists. A read says so too if the token may not read them; this is refused then.
    pub async fn are_absent(self: &Rc<Self>, keys: impl IntoIterator<Item = String>) -> Result<bool, Fault> {
        let ops: Vec<_> = keys.into_iter().map(Op::CheckAbsent).collect();
        Ok(matches!(self.txn(Lane::Call, &ops).await?, Outcome::Done(_)))
    }

    pub async fn txn(self: &Rc<Self>, lane: Lane, ops: &[Op]) -> Result<Outcome, Fault> {
        // Consistent as [`super::keys::path`], if it only reads.
        let reply = self
            .request(lane, Method::PUT, "/v1/txn?consistent", txn::to_body(ops))
            .await?;
        let mut outcome =
            Outcome::parse(&reply.body).ok_or_else(|| self.peer.nonsense("not the reply of a transaction"))?;
        if let Outcome::Done(pairs) = &mut outcome {
            txn::complete(Rc::<Vec<_>>::make_mut(pairs), ops);
        }
        Ok(outcome)
    }

    pub fn closed(&self) -> Fault {
        Fault::without_effect(Kind::Connect, "the connection was closed")
    }

    /// A blocking query: answered when there is something newer than `index` at the path, or after `wait`.
    pub async fn block(&self, path: &str, index: u64, wait: Duration) -> Result<Reply, Fault> {
        let path = format!("{path}&index={}&wait={}ms", index.max(1), wait.as_millis().max(1));
        // The server adds up to a sixteenth, so that not all clients come back at once.
        let limit = wait + wait / 16 + self.patience;
        let way = Way::new(self.brief.borrow().clone(), None);
        self.exchange(&way, Method::GET, &path, Vec::new(), limit).await
    }

    async fn exchange(
        &self,
        way: &Way,
        method: Method,
        path: &str,
        asked: Vec<u8>,
        limit: Duration,
    ) -> Result<Reply, Fault> {
        #[cfg(test)]
        if let Some(calls) = self.simulated.get() {
            let (answer, answered) = tokio::sync::oneshot::channel();
            let path = path.to_owned();
            let _ = calls.send(crate::backend::interleavings::Call {
                path,
                body: asked,
                answer,
            });
            let lost = || Fault::unanswered(crate::error::Error::new(Kind::Connect, "no answer"));
            return answered.await.ok().flatten().ok_or_else(lost);
        }
        let send = async |token| self.exchange_as(token, way, method.clone(), path, &asked, limit).await;
        self.with_token(limit, send).await
    }

    async fn exchange_as(
        &self,
        token: Option<Secret>,
        way: &Way,
        method: Method,
        path: &str,
        asked: &[u8],
        limit: Duration,
    ) -> Result<Reply, Fault> {
        let begun = Instant::now();
        let mut request = (way.connections.client)
            .request(method.clone(), format!("{}{path}", self.base))
            .timeout(limit)
            .body(asked.to_vec());
        if let Some(token) = &token {
            request = request.header("X-Consul-Token", token::header(token)?);
        }
        let (reply, from) = way.send(request).await.map_err(|error| {
            // Consul says 429 and cuts the connection, and only one of the two may get here.
            if !error.is_connect() && !error.is_timeout() {
                self.narrow();
            }
            self.go_on(way.connections.at(), begun);
            self.peer.failure(error, limit)
        })?;
        way.connections.answered(from);
        let (status, body) = (reply.status, &reply.body);
        match fault::is_of_use(&reply) {
            true => self.addresses.prefer(from),
            false => self.leave_agent(from, begun),
        }
        if let Some(why) = fault::foreign(&reply) {
            return Err(self.peer.nonsense(why));
        }
        match status {
            StatusCode::OK | StatusCode::NOT_FOUND | StatusCode::CONFLICT => {
                self.answered.set(Some(clock::now()));
                let is_denied = |why: &&txn::Objection| why.what.contains("Permission denied");
                if status == StatusCode::CONFLICT
                    && let Some(Outcome::Refused(why)) = Outcome::parse(body)
                    && let Some(denied) = why.iter().find(is_denied)
                {
                    let operations = why.iter().filter(is_denied).map(|why| why.op_index);
                    return Err(Fault {
                        denied: operations.collect(),
                        ..self.peer.denied(&denied.what)
                    });
                }
                Ok(reply)
            }
            // The agent lets only so many requests pass in a second (`limits.rpc_rate`). What a renewal has done so far must not be in vain.
            _ if fault::is_rate_limited(&reply) && begun.elapsed() + LIMITED < limit => {
                clock::sleep(LIMITED).await;
                let limit = limit.saturating_sub(begun.elapsed());
                Box::pin(self.exchange_as(token, way, method, path, asked, limit)).await
            }
            _ => {
                if status == StatusCode::TOO_MANY_REQUESTS {
                    self.narrow();
                }
                Err(self.peer.refusal(status, body, token.as_ref()))
            }
        }
    }

    /// Leaves more of the server's connections to others.
    fn narrow(&self) {
        self.calls.narrow();
        self.waits.narrow();
    }
}
