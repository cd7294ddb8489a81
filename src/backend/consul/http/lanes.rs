//! Which connection a request goes over, and when it tries another one.
//!
//! The lasting connection may be the only one that can be had. It is given up only for a new one that has answered, which then takes its place.
//! A renewal that is not answered soon is asked again on another connection, and the first answer counts: the server may be only slow.

use super::client::{Connections, client};
use super::{CALLS, Fault, IDLE, Lane, Link, Reply};
use crate::backend::net::bounded::LONGEST;
use crate::error::Kind;
use futures_util::future::OptionFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use reqwest::{Method, RequestBuilder};
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{Instant, sleep, timeout};

/// How often a renewal is sent at most. The pauses in between add up to the time that it has.
const SENDINGS: usize = 5;
/// While an agent answers with errors, one request in this time tries a new connection first.
const ELSEWHERE: Duration = Duration::from_millis(100);

/// What the last requests have shown. A renewal has no time to find it out at each step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trouble {
    /// New connections hang, so renewals wait for the lasting one.
    New,
    /// An agent is of no use, and a new connection may lead to another one. The next is tried from this moment on.
    Agent(Instant),
}

enum Route {
    /// With the right to it, or to wait for that.
    Detached(Option<OwnedSemaphorePermit>),
    Brief,
    New,
}

/// The connections that a request may use.
pub struct Way {
    pub connections: Connections,
    /// The right to the lasting one.
    turn: Option<Rc<OwnedSemaphorePermit>>,
}

impl Way {
    pub fn new(connections: Connections, turn: Option<OwnedSemaphorePermit>) -> Self {
        let turn = turn.map(Rc::new);
        Self { connections, turn }
    }

    /// The answer, and who gave it. On the lasting connection the exchange goes on if its caller leaves: to drop it would close the connection.
    pub async fn send(&self, request: RequestBuilder) -> reqwest::Result<(Reply, Option<IpAddr>)> {
        let Some(turn) = self.turn.clone() else {
            return fetch(request).await;
        };
        outcome(spawn_local(fetch(request).inspect(|_| drop(turn)))).await
    }
}

async fn outcome<T>(task: JoinHandle<T>) -> T {
    (task.await).unwrap_or_else(|failure| std::panic::resume_unwind(failure.into_panic()))
}

async fn fetch(request: RequestBuilder) -> reqwest::Result<(Reply, Option<IpAddr>)> {
    let mut response = request.send().await?;
    let (status, from) = (response.status(), response.remote_addr().map(|from| from.ip()));
    let index = response.headers().get("X-Consul-Index");
    let index = index.and_then(|value| value.to_str().ok()?.parse().ok()).unwrap_or(0);
    let mut body = Vec::new();
    while body.len() <= LONGEST
        && let Some(part) = response.chunk().await?
    {
        body.extend_from_slice(&part);
    }
    Ok((Reply { status, index, body }, from))
}

impl Link {
    /// One exchange that the server should answer at once. Statuses 200, 404 and 409 are replies, everything else is a [`Fault`].
    /// The time limit begins when the request leaves.
    ///
    /// A call that has its turn goes on if its caller leaves: Consul counts the connection until it has answered, and a failure says where to turn next.
    pub async fn request(
        self: &Rc<Self>,
        lane: Lane,
        method: Method,
        path: &str,
        body: Vec<u8>,
    ) -> Result<Reply, Fault> {
        if lane == Lane::Renewal {
            return self.by_any_route(lane, method, path, body).await;
        }
        let (turn, link, path) = (self.calls.turn().await, self.clone(), path.to_owned());
        let call = async move { link.by_any_route(lane, method, &path, body).await };
        outcome(spawn_local(call.inspect(|_| drop(turn)))).await
    }

    async fn by_any_route(&self, lane: Lane, method: Method, path: &str, body: Vec<u8>) -> Result<Reply, Fault> {
        let first = self.first_route(lane).await;
        let (mut has_tried_lasting, mut sent) = (matches!(first, Route::Detached(_)), Instant::now());
        let send = |route| self.send_by((lane, route), method.clone(), path, body.clone());
        let mut under_way = FuturesUnordered::from_iter([send(first)]);
        let mut count = 1;
        loop {
            let fault = tokio::select! {
                biased;
                Some((answer, by_lasting)) = under_way.next() => match answer {
                    // It never left, for want of a connection: another one may be open. What a renewal asks may be asked twice.
                    Err(fault) if is_about_the_way(&fault) && (!fault.unanswered || lane == Lane::Renewal) => Some(fault),
                    // That may be a gateway's word, and an agent may still answer another sending.
                    Err(fault) if !under_way.is_empty() && fault.denied.is_empty() => continue,
                    answer => {
                        if answer.is_ok() && by_lasting && !under_way.is_empty() {
                            self.trouble.set(Some(Trouble::New));
                        }
                        return answer;
                    }
                },
                () = sleep(self.soon.get()), if lane == Lane::Renewal && count < SENDINGS => None,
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
                under_way.push(send(Route::Detached(None)));
            }
            (has_tried_lasting, sent, count) = (true, Instant::now(), count + 1);
        }
    }

    async fn first_route(&self, lane: Lane) -> Route {
        let turns = self.lasting_turn.borrow().clone();
        let turn = match (self.trouble.get(), lane) {
            (Some(Trouble::Agent(next)), _) if next <= Instant::now() => {
                self.trouble.set(Some(Trouble::Agent(Instant::now() + ELSEWHERE)));
                return Route::New;
            }
            (Some(Trouble::New), Lane::Renewal) => {
                let turn = timeout(self.soon.get() / 2, turns.acquire_owned()).await;
                turn.ok().and_then(Result::ok)
            }
            _ => turns.try_acquire_owned().ok(),
        };
        turn.map_or(Route::Brief, |turn| Route::Detached(Some(turn)))
    }

    /// The answer, and whether it came on the lasting connection.
    async fn send_by(
        &self,
        (lane, route): (Lane, Route),
        method: Method,
        path: &str,
        body: Vec<u8>,
    ) -> (Result<Reply, Fault>, bool) {
        let is_new = matches!(route, Route::New);
        let waits = lane != Lane::Renewal && matches!(route, Route::Detached(None));
        let _call = OptionFuture::from(waits.then(|| self.lasting_call.acquire())).await;
        let (client, turn) = match route {
            Route::Detached(turn) => {
                let (client, turns) = (self.lasting.borrow().clone(), self.lasting_turn.borrow().clone());
                match turn {
                    Some(turn) => (client, Some(turn)),
                    None => (client, turns.acquire_owned().await.ok()),
                }
            }
            Route::Brief => (self.brief.borrow().clone(), None),
            Route::New => (self.new_client(1, None), None),
        };
        let way = Way::new(client, turn);
        let answer = self.exchange(&way, method, path, body, self.patience).await;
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
    pub(super) fn go_on(&self, address: Option<IpAddr>, sent: Instant) {
        if self.addresses.go_on(address, sent) {
            self.brief.replace(self.new_client(CALLS, Some(IDLE)));
        }
    }

    /// The agent at this address is of no use. Also if it is the only one: a balancer, or the name, may lead to another agent by now.
    pub(super) fn leave_agent(&self, address: Option<IpAddr>, sent: Instant) {
        self.go_on(address, sent);
        if !matches!(self.trouble.get(), Some(Trouble::Agent(_))) {
            self.trouble.set(Some(Trouble::Agent(Instant::now())));
        }
    }

    fn new_client(&self, keep: usize, idle: Option<Duration>) -> Connections {
        let new = client(&self.server, &self.addresses, keep, idle, self.patience);
        new.unwrap_or_else(|_| self.lasting.borrow().clone())
    }
}

fn is_about_the_way(fault: &Fault) -> bool {
    matches!(fault.error.kind, Kind::Connect | Kind::Tls)
}
