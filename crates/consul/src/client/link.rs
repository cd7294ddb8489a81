//! Requests to one Consul server: which connection each goes over, and when it tries another one.
//!
//! The lasting connection may be the only one that can be had. It is given up only for a new one that has answered, which then takes its place.
//! A renewal that is not answered soon is asked again on another connection, and the first answer counts: the server may be only slow.
//!
//! While no new connection can be made, as during an outage of DNS, calls take turns with renewals on the lasting one. Renewals then take up to three
//! times as long, so with the default `ttl`, holds are lost from a round trip of about 250 ms. After such an outage, look-ups can stay slow until the
//! system's resolver has given up the earlier ones.

use super::batch::{Merged, Transaction};
use super::fault::{self, Fault, Peer};
use super::limiter::AdaptiveLimiter;
use super::queries::Queries;
use super::reply::{Dated, Reply};
use super::route::{Priority, Route, Trouble, Way, outcome};
use super::token::{self, Token};
use super::txn::{self, Op, Outcome, Pair};
use crate::options::Options;
use futures_util::future::OptionFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use ipc_mutex_backend::Batcher;
use ipc_mutex_backend::net::endpoints::Endpoints;
use ipc_mutex_backend::net::http::{self, Connections, client, socket};
use ipc_mutex_backend::options::Tls;
use ipc_mutex_backend::secret::Secret;
use ipc_mutex_backend::task::write_order::WriteTurn;
use ipc_mutex_backend::url::Server;
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::time::Moment;
use reqwest::{Method, StatusCode};
use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep, timeout};

/// How many requests that a call waits for are under way at a time. Consul allows 200 connections per client address by default
/// (`limits.http_max_conns_per_client`), for all processes of a machine.
const CALLS: usize = 8;
/// All connections but one are closed when they were not used for this long.
const IDLE: Duration = Duration::from_secs(5);
/// Pause before a request is repeated that the agent did not let pass.
const LIMITED: Duration = Duration::from_millis(100);

/// How often a renewal is sent at most. The pauses in between add up to the time that it has.
const SENDINGS: usize = 5;
/// While an agent answers with errors, one request in this time tries a new connection first.
const ELSEWHERE: Duration = Duration::from_millis(100);

/// Failures within this time count as one: where all addresses fail, each request would make a new connection.
const TOGETHER: Duration = Duration::from_secs(1);

thread_local! {
    static RETIRED: RefCell<Vec<Weak<Link>>> = const { RefCell::new(Vec::new()) };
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
    calls: Rc<AdaptiveLimiter>,
    /// Tries that have begun. Each needs several requests within its time, so the others wait here, before that time begins.
    pub tries: Semaphore,
    /// Reads and transactions of those who want a lock. The others wait here, so that no release waits behind thousands of them.
    pub taking: Arc<Semaphore>,
    pub queries: Rc<Queries>,
    releases: Rc<Batcher<Merged<true>>>,
    looks: Rc<Batcher<Merged<true>>>,
    base: String,
    pub peer: Peer,
    server: Server,
    token: Token,
    /// How long to wait for anything that should be answered at once.
    pub timeout: Duration,
    /// After how long without an answer a renewal is sent again.
    soon: Cell<Duration>,
    endpoints: Arc<Endpoints>,
    /// When the brief connections were last given up.
    replaced_at: Cell<Option<Instant>>,
    /// When the server last answered anything, unless that was that it has no leader.
    pub answered: Cell<Option<Moment>>,
    /// The agent's time in the answer to the latest request, apart from blocking queries.
    pub date: Cell<Option<Dated>>,
    #[cfg(test)]
    simulated: std::cell::OnceCell<ipc_mutex_testing::interleavings::Calls<Reply>>,
}

impl Link {
    /// A retired link that is still at work, or a new one. Blocking queries run to their ends and keep their link so long. Without this reuse, a
    /// process that opens a mutex for each job would use up the agent's connections.
    pub fn to(server: &Server) -> Result<Rc<Self>> {
        let plain = without_function(server);
        let leads_there = |link: &mut Weak<Self>| {
            // Not while its `credentials` function runs: that token belongs to the last mutex.
            let fits = |link: Rc<Self>| link.server == plain && !link.token.is_being_fetched();
            link.upgrade().is_some_and(fits)
        };
        let retired = RETIRED.with_borrow_mut(|all| all.extract_if(.., leads_there).next()?.upgrade());
        let Some(link) = retired else {
            return Self::new(server).map(Rc::new);
        };
        link.token.reset(&server.credentials);
        Ok(link)
    }

    /// Nothing is under way that anybody waits for, and no more will begin.
    pub fn retire(self: &Rc<Self>) {
        RETIRED.with_borrow_mut(|all| {
            all.retain(|link| link.strong_count() > 0);
            all.push(Rc::downgrade(self));
        });
    }

    /// Prepares the connections; none is made before the first request.
    pub fn new(server: &Server) -> Result<Self> {
        let name = server.addresses[0].to_string();
        let scheme = if server.options.tls == Tls::Off {
            "http"
        } else {
            "https"
        };
        let timeout = server.options.patience();
        let endpoints = Arc::new(Endpoints::new(&server.addresses[..1]));
        let token = Token::new(&server.credentials, timeout);
        let client = |keep, idle, limit| client(server, &endpoints, keep, idle, limit);
        Ok(Self {
            lasting: RefCell::new(client(1, None, timeout)?),
            lasting_turn: RefCell::new(Arc::new(Semaphore::new(1))),
            lasting_call: Semaphore::new(1),
            brief: RefCell::new(client(CALLS, Some(IDLE), timeout)?),
            trouble: Cell::new(None),
            calls: AdaptiveLimiter::new(CALLS),
            tries: Semaphore::new(2 * CALLS),
            taking: Arc::new(Semaphore::new(CALLS)),
            queries: Queries::new(Options::of(&server.options).read_wait),
            releases: Batcher::new(Merged, CALLS / 2),
            looks: Batcher::new(Merged, CALLS),
            base: match socket(server) {
                Some(_) => "http://localhost".to_owned(),
                None => format!("{scheme}://{name}"),
            },
            peer: Peer {
                name,
                token: token.known.clone(),
                is_consul: Cell::new(false),
            },
            server: without_function(server),
            token,
            timeout,
            soon: Cell::new((timeout / 3).min(server.options.ttl / 8)),
            endpoints,
            replaced_at: Cell::new(None),
            answered: Cell::new(None),
            date: Cell::new(None),
            #[cfg(test)]
            simulated: std::cell::OnceCell::new(),
        })
    }

    /// All requests go there instead of to the server.
    #[cfg(test)]
    pub fn simulate(&self, calls: ipc_mutex_testing::interleavings::Calls<Reply>) {
        let _ = self.simulated.set(calls);
        self.soon.set(Duration::from_secs(3600));
    }

    /// Whom the server takes for the leader of the cluster. A [`Fault`] if there is none.
    pub async fn leader(self: &Rc<Self>, priority: Priority) -> Result<String, Fault> {
        let sent = Instant::now();
        let reply = self
            .request(priority, Method::GET, "/v1/status/leader", Vec::new())
            .await?;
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

    /// The keys at this path, see [`super::kv::path`].
    pub async fn read(self: &Rc<Self>, priority: Priority, path: &str) -> Result<Vec<Pair>, Fault> {
        let reply = self.request(priority, Method::GET, path, Vec::new()).await?;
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
        Ok(matches!(self.txn(Priority::Call, &ops).await?, Outcome::Done(_)))
    }

    pub async fn txn(self: &Rc<Self>, priority: Priority, ops: &[Op]) -> Result<Outcome, Fault> {
        // Consistent as [`super::kv::path`], if it only reads.
        let reply = self
            .request(priority, Method::PUT, "/v1/txn?consistent", txn::to_body(ops))
            .await?;
        let mut outcome =
            Outcome::parse(&reply.body).ok_or_else(|| self.peer.nonsense("not the reply of a transaction"))?;
        if let Outcome::Done(pairs) = &mut outcome {
            txn::complete(Rc::<Vec<_>>::make_mut(pairs), ops);
        }
        Ok(outcome)
    }

    pub fn no_answer(&self) -> Error {
        self.peer.silence(self.timeout).error
    }

    pub fn closed(&self) -> Fault {
        Fault::without_effect(Kind::Connect, "the connection was closed")
    }

    /// A blocking query: answered when there is something newer than `index` at the path, or after `wait`.
    pub async fn block(&self, path: &str, index: u64, wait: Duration) -> Result<Reply, Fault> {
        let path = format!("{path}&index={}&wait={}ms", index.max(1), wait.as_millis().max(1));
        // The server adds up to a sixteenth, so that not all clients come back at once.
        let limit = wait + wait / 16 + self.timeout;
        let way = Way::new(self.brief.borrow().clone(), None, Priority::Call);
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
            let _ = calls.send(ipc_mutex_testing::interleavings::Call {
                path,
                body: asked,
                answer,
            });
            let lost = || Fault::unanswered(Error::new(Kind::Connect, "no answer"));
            return answered.await.ok().flatten().ok_or_else(lost);
        }
        let send = async |token| self.exchange_as(token, way, method.clone(), path, &asked, limit).await;
        self.token.with_token(limit, send).await
    }

    /// Sends a request once, and notes whether the agent is of use.
    async fn send_once(
        &self,
        token: Option<&Secret>,
        way: &Way,
        method: Method,
        path: &str,
        asked: &[u8],
        limit: Duration,
    ) -> Result<Reply, Fault> {
        let begun = Instant::now();
        let request = http::request(method, &format!("{}{path}", self.base));
        let mut request = request.map_err(|error| self.peer.failure(error, limit))?;
        *request.body_mut() = Some(asked.to_vec().into());
        if let Some(token) = token {
            request.headers_mut().insert("x-consul-token", token::header(token)?);
        }
        let (reply, from) = way.send(request, limit).await.map_err(|error| {
            self.go_on(way.connections.at(), begun);
            // Consul says 429 and cuts the connection, and only one of the two may get here.
            if !error.is_connect() && !error.is_timeout() {
                self.narrow();
            }
            self.peer.failure(error, limit)
        })?;
        way.connections.answered(from);
        match fault::is_of_use(&reply) {
            true => self.endpoints.succeeded(&self.server.addresses[0], from),
            false => self.leave_agent(from, begun),
        }
        if let Some(why) = fault::foreign(&reply) {
            return Err(self.peer.nonsense(why));
        }
        Ok(reply)
    }

    async fn exchange_as(
        &self,
        token: Option<Secret>,
        way: &Way,
        method: Method,
        path: &str,
        asked: &[u8],
        mut limit: Duration,
    ) -> Result<Reply, Fault> {
        let reply = loop {
            let begun = Instant::now();
            let reply = self
                .send_once(token.as_ref(), way, method.clone(), path, asked, limit)
                .await?;
            // Consul lets only so many requests pass in a second. What a renewal has done so far must not be in vain.
            if !fault::is_rate_limited(&reply) || begun.elapsed() + LIMITED >= limit {
                break reply;
            }
            clock::sleep(LIMITED).await;
            limit = limit.saturating_sub(begun.elapsed());
        };
        let (status, body) = (reply.status, &reply.body);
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
            _ => {
                if status == StatusCode::TOO_MANY_REQUESTS || fault::is_rate_limited(&reply) {
                    self.narrow();
                }
                Err(self.peer.refusal(&reply, token.as_ref()))
            }
        }
    }

    /// One exchange that the server should answer at once. Statuses 200, 404 and 409 are replies, everything else is a [`Fault`].
    /// The time limit begins when the request leaves.
    ///
    /// A call that has its turn goes on if its caller leaves: Consul counts the connection until it has answered, and a failure says where to turn next.
    pub async fn request(
        self: &Rc<Self>,
        priority: Priority,
        method: Method,
        path: &str,
        body: Vec<u8>,
    ) -> Result<Reply, Fault> {
        if priority == Priority::Renewal {
            return self.by_any_route(priority, method, path, body).await;
        }
        let turn = match priority {
            // No caller limits a listing.
            Priority::Listing => timeout(self.timeout, self.calls.turn())
                .await
                .map_err(|_| self.peer.silence(self.timeout))?,
            _ => self.calls.turn().await,
        };
        let (link, path) = (self.clone(), path.to_owned());
        let call = async move { link.by_any_route(priority, method, &path, body).await };
        outcome(spawn_local(call.inspect(|_| drop(turn)))).await
    }

    fn note_date(&self, reply: &Reply, sent: Moment) {
        if self.date.get().is_none_or(|known| known.sent <= sent) {
            self.date.set(reply.date.map(|millis| Dated { millis, sent }));
        }
    }

    async fn by_any_route(
        &self,
        priority: Priority,
        method: Method,
        path: &str,
        body: Vec<u8>,
    ) -> Result<Reply, Fault> {
        let first = self.first_route(priority).await;
        let begun = clock::now();
        let (mut has_tried_lasting, mut sent) = (matches!(first, Route::Lasting(_)), Instant::now());
        let send = |route| self.send_by((priority, route), method.clone(), path, body.clone());
        let mut under_way = FuturesUnordered::from_iter([send(first)]);
        let mut count = 1;
        loop {
            let fault = tokio::select! {
                biased;
                Some((answer, by_lasting)) = under_way.next() => match answer {
                    // It never left, for want of a connection: another one may be open. What a renewal asks may be asked twice.
                    Err(fault) if is_about_the_way(&fault) && (!fault.unanswered || priority == Priority::Renewal) => Some(fault),
                    // That may be a gateway's word, and an agent may still answer another sending.
                    Err(fault) if !under_way.is_empty() && fault.denied.is_empty() => continue,
                    answer => {
                        if answer.is_ok() && by_lasting && !under_way.is_empty() {
                            self.trouble.set(Some(Trouble::New));
                        }
                        return answer.inspect(|reply| self.note_date(reply, begun));
                    }
                },
                () = sleep(self.soon.get()), if priority == Priority::Renewal && count < SENDINGS => None,
            };
            let is_silent = fault.is_none();
            match fault {
                Some(_) if !under_way.is_empty() => continue,
                Some(fault) if count > 1 => return Err(fault),
                // Other connections may lead to an agent that answers.
                None => self.go_on(self.lasting.borrow().at().filter(|_| count == 1), sent),
                Some(_) => {}
            }
            if is_silent || has_tried_lasting {
                under_way.push(send(Route::New));
            }
            if !has_tried_lasting {
                under_way.push(send(Route::Lasting(None)));
            }
            (has_tried_lasting, sent, count) = (true, Instant::now(), count + 1);
        }
    }

    async fn first_route(&self, priority: Priority) -> Route {
        let turns = self.lasting_turn.borrow().clone();
        let turn = match (self.trouble.get(), priority) {
            (Some(Trouble::Agent(next)), _) if next <= Instant::now() => {
                self.trouble.set(Some(Trouble::Agent(Instant::now() + ELSEWHERE)));
                return Route::New;
            }
            (Some(Trouble::New), Priority::Renewal) => {
                let turn = timeout(self.soon.get() / 2, turns.acquire_owned()).await;
                turn.ok().and_then(Result::ok)
            }
            _ => turns.try_acquire_owned().ok(),
        };
        turn.map_or(Route::Brief, |turn| Route::Lasting(Some(turn)))
    }

    /// The answer, and whether it came on the lasting connection.
    async fn send_by(
        &self,
        (priority, route): (Priority, Route),
        method: Method,
        path: &str,
        body: Vec<u8>,
    ) -> (Result<Reply, Fault>, bool) {
        let is_new = matches!(route, Route::New);
        let waits = priority != Priority::Renewal && matches!(route, Route::Lasting(None));
        let _call = OptionFuture::from(waits.then(|| self.lasting_call.acquire())).await;
        let (client, turn) = match route {
            Route::Lasting(turn) => {
                let (client, turns) = (self.lasting.borrow().clone(), self.lasting_turn.borrow().clone());
                match turn {
                    Some(turn) => (client, Some(turn)),
                    None => (client, turns.acquire_owned().await.ok()),
                }
            }
            Route::Brief => (self.brief.borrow().clone(), None),
            Route::New => (self.new_client(1, None), None),
        };
        let way = Way::new(client, turn, priority);
        let answer = self.exchange(&way, method, path, body, self.timeout).await;
        let by_lasting = way.turn.is_some();
        if answer.is_ok() {
            let is_over = |trouble: &Trouble| is_new || by_lasting != (*trouble == Trouble::New);
            self.trouble.update(|trouble| trouble.filter(|it| !is_over(it)));
            if is_new {
                self.lasting.replace(way.connections);
                self.lasting_turn.replace(Arc::new(Semaphore::new(1)));
            }
        }
        (answer, by_lasting)
    }

    /// A connection has failed, and those that are idle may have gone the same way: the next requests get new ones, at another address if there is one.
    fn go_on(&self, address: Option<SocketAddr>, sent: Instant) {
        let replaced_at = self.replaced_at.get();
        // An older request without an address says nothing about the address in use now.
        let is_since = replaced_at.is_none_or(|at| at <= sent);
        if address.is_some() || is_since {
            self.endpoints.failed(&self.server.addresses[0], address);
        }
        if is_since && replaced_at.is_none_or(|at| at.elapsed() >= TOGETHER) {
            self.replaced_at.set(Some(Instant::now()));
            self.brief.replace(self.new_client(CALLS, Some(IDLE)));
        }
    }

    /// The agent at this address is of no use. Also if it is the only one: a balancer, or the name, may lead to another agent by now.
    fn leave_agent(&self, address: Option<SocketAddr>, sent: Instant) {
        self.go_on(address, sent);
        if !matches!(self.trouble.get(), Some(Trouble::Agent(_))) {
            self.trouble.set(Some(Trouble::Agent(Instant::now())));
        }
    }

    fn new_client(&self, keep: usize, idle: Option<Duration>) -> Connections {
        let new = client(&self.server, &self.endpoints, keep, idle, self.timeout);
        new.unwrap_or_else(|_| self.lasting.borrow().clone())
    }

    /// A transaction that only looks or gives something up, in one message with others of its kind. See [`Merged`].
    pub async fn txn_with_others(self: &Rc<Self>, priority: Priority, ops: Vec<Op>) -> Result<Outcome, Fault> {
        let batch = match priority {
            Priority::Call | Priority::Listing => &self.releases,
            Priority::Renewal => &self.looks,
        };
        self.txn_in(batch, priority, ops, None).await
    }

    /// A transaction in one message with others of this `batcher`. The `turn` lasts until that message has ended.
    pub async fn txn_in<const SENDS_ABANDONED: bool>(
        self: &Rc<Self>,
        batcher: &Rc<Batcher<Merged<SENDS_ABANDONED>>>,
        priority: Priority,
        ops: Vec<Op>,
        turn: Option<WriteTurn>,
    ) -> Result<Outcome, Fault> {
        let link = self.clone();
        let send = Rc::new(move |ops: Vec<Op>| {
            let _kept = &turn;
            let link = link.clone();
            async move { link.txn(priority, &ops).await }.boxed_local()
        });
        let answer = batcher.submit(Transaction { ops, send });
        answer.await.unwrap_or_else(|_| Err(self.closed()))
    }

    /// Waits for a change at `path` after `index`. See [`Queries::change`].
    pub async fn change(
        self: &Rc<Self>,
        path: &str,
        index: u64,
        looks: u32,
    ) -> Result<Option<(Rc<Vec<Pair>>, u64)>, Fault> {
        let link = self.clone();
        let block = async move |path: &str, wait| {
            let reply = link.block(path, index, wait).await?;
            Ok((Rc::new(link.pairs(&reply)?), reply.index))
        };
        self.queries.change(path, index, looks, block).await
    }

    /// Leaves more of the server's connections to others.
    fn narrow(&self) {
        self.calls.narrow();
        self.queries.narrow();
    }
}

fn is_about_the_way(fault: &Fault) -> bool {
    matches!(fault.error.kind, Kind::Connect | Kind::Tls)
}

/// What a link is for. The option `credentials` counts as another function each time that it is used anew.
fn without_function(server: &Server) -> Server {
    let mut plain = server.clone();
    plain.credentials.provider = None;
    plain
}

#[cfg(test)]
mod tests {
    use super::*;
    use ipc_mutex_backend::options::Provider;
    use ipc_mutex_backend::url::{Scheme, Schemes, Target, parse};

    use tokio::sync::oneshot;

    thread_local! {
        static NUMBER: Cell<u32> = const { Cell::new(1) };
    }

    fn link(host: &str) -> Rc<Link> {
        static SCHEMES: [&Scheme; 1] = [&crate::scheme::SCHEME];
        let Target::Remote(mut remote) = parse(Schemes(&SCHEMES), &format!("rpm+consul://{host}/id"))
            .unwrap()
            .target
        else {
            panic!()
        };
        let name = (0, NUMBER.replace(NUMBER.get() + 1));
        remote.server.credentials.provider = Some(Provider::new(name, || oneshot::channel().1));
        Link::to(&remote.server).unwrap()
    }

    #[test]
    fn a_retired_link_serves_the_next_one_who_opens_the_same_server() {
        let first = link("one");
        assert!(!Rc::ptr_eq(&first, &link("one")), "it is in use");
        first.retire();
        assert!(!Rc::ptr_eq(&first, &link("other")));
        assert!(Rc::ptr_eq(&first, &link("one")));
        assert!(!Rc::ptr_eq(&first, &link("one")), "it is in use again");
    }
}
