//! Which connection a request goes over, how long it may take, and when it tries another one.
//!
//! The lasting connection may be the only one that can be had. It is given up only after a new one has been answered.

use super::client::client;
use super::{CALLS, Fault, IDLE, Lane, Link, Reply};
use crate::backend::bounded::LONGEST;
use crate::error::Kind;
use futures_util::FutureExt;
use reqwest::{Client, Method, RequestBuilder};
use std::cell::RefCell;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep_until, timeout};

/// What the last requests have shown. A renewal has no time to find it out at each step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trouble {
    /// New connections hang, so renewals wait for the lasting one.
    New,
    /// The lasting connection fails, and a new one may lead elsewhere: requests try a new connection first.
    Lasting,
}

/// The connections that a request may use.
pub struct Way {
    pub client: Client,
    /// The right to the lasting one.
    turn: Option<Rc<OwnedSemaphorePermit>>,
}

impl Way {
    /// The answer, and who gave it. On the lasting connection the exchange goes on if its caller leaves: to drop it would close the connection.
    pub async fn send(&self, request: RequestBuilder) -> reqwest::Result<(Reply, Option<IpAddr>)> {
        let Some(turn) = self.turn.clone() else {
            return fetch(request).await;
        };
        let exchange = tokio::task::spawn_local(fetch(request).inspect(|_| drop(turn)));
        (exchange.await).unwrap_or_else(|failure| std::panic::resume_unwind(failure.into_panic()))
    }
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
    /// The lasting connection for whoever has the `turn`, else the others.
    pub(super) fn way(&self, turn: Option<OwnedSemaphorePermit>) -> Way {
        let client = if turn.is_some() { &self.lasting } else { &self.brief };
        Way {
            client: client.borrow().clone(),
            turn: turn.map(Rc::new),
        }
    }

    /// One exchange that the server should answer at once. Statuses 200, 404 and 409 are replies, everything else is a [`Fault`].
    /// The time limit begins when the request leaves.
    pub async fn request(&self, lane: Lane, method: Method, path: &str, body: Vec<u8>) -> Result<Reply, Fault> {
        let (_turn, limit) = match lane {
            Lane::Call => (Some(self.calls.turn().await), self.patience),
            Lane::Renewal => (None, self.renewal_patience),
        };
        let next_turn = async || self.lasting_turn.clone().acquire_owned().await.ok();
        let turn = match (self.trouble.get(), lane) {
            (Some(Trouble::Lasting), _) => None,
            (Some(Trouble::New), Lane::Renewal) => timeout(limit / 2, next_turn()).await.ok().flatten(),
            _ => self.lasting_turn.clone().try_acquire_owned().ok(),
        };
        let send = async |turn| {
            self.exchange(&self.way(turn), method.clone(), path, body.clone(), limit)
                .await
        };
        let by_brief = async || {
            let reply = send(None).await?;
            if self.trouble.take() == Some(Trouble::Lasting) {
                self.renew_client(&self.lasting, 1, None);
            }
            Ok(reply)
        };
        let by_lasting = async |turn| {
            let answer = send(turn).await;
            if answer.as_ref().is_err_and(is_about_the_way) && self.addresses.are_several() {
                self.trouble.set(Some(Trouble::Lasting));
            } else if answer.is_ok() && self.trouble.get() == Some(Trouble::Lasting) {
                self.trouble.set(None);
            }
            answer
        };
        let in_turn = async { by_lasting(next_turn().await).await };
        let (begun, had_turn) = (Instant::now(), turn.is_some());
        let answer = match had_turn {
            true => by_lasting(turn).await,
            false => by_brief().await,
        };
        match answer {
            // Silence. A call may have the lasting connection, and wait there for all of connect_timeout; or new connections hang.
            Err(_) if lane == Lane::Renewal && begun.elapsed() >= limit => {
                let anew = async {
                    let answer = by_brief().await;
                    if answer.is_err() && !had_turn {
                        // The other one has its time too.
                        sleep_until(begun + 2 * limit).await;
                    }
                    answer
                };
                tokio::select! {
                    answer = anew => answer,
                    Ok(reply) = in_turn, if !had_turn => {
                        self.trouble.set(Some(Trouble::New));
                        Ok(reply)
                    }
                }
            }
            // It never left, for want of a connection: another one may be open. What a renewal asks may be asked twice.
            Err(fault) if is_about_the_way(&fault) && (!fault.unanswered || lane == Lane::Renewal) => match had_turn {
                true => by_brief().await,
                false => in_turn.await,
            },
            answer => answer,
        }
    }

    /// A connection has failed, and those that are idle may have gone the same way: the next requests get new ones, at another address if there is one.
    pub(super) fn go_on(&self, failed: Option<IpAddr>) {
        if self.addresses.go_on(failed) {
            self.renew_client(&self.brief, CALLS, Some(IDLE));
        }
    }

    /// The agent at this address is of no use. Also if it is the only one: a balancer, or the name, may lead to another agent by now.
    pub(super) fn leave_agent(&self, at: Option<IpAddr>) {
        self.go_on(at);
        self.trouble.set(Some(Trouble::Lasting));
    }

    fn renew_client(&self, old: &RefCell<Client>, keep: usize, idle: Option<Duration>) {
        if let Ok(new) = client(&self.server, &self.addresses, keep, idle, self.patience) {
            old.replace(new);
        }
    }
}

fn is_about_the_way(fault: &Fault) -> bool {
    matches!(fault.error.kind, Kind::Connect | Kind::Tls)
}
