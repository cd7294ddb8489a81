//! Which connection a request goes over, how long it may take, and when it tries another one.
//!
//! The lasting connection may be the only one that can be had. It is given up only after a new one has been answered.

use super::client::client;
use super::{CALLS, Fault, IDLE, Lane, Link, Reply};
use crate::error::Kind;
use reqwest::{Client, Method};
use std::cell::RefCell;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout};

/// What the last requests have shown. A renewal has no time to find it out at each step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trouble {
    /// New connections hang, so renewals wait for the lasting one.
    New,
    /// The lasting connection fails, and a new one may lead elsewhere: requests try a new connection first.
    Lasting,
}

impl Link {
    /// One exchange that the server should answer at once. Statuses 200, 404 and 409 are replies, everything else is a [`Fault`].
    /// The time limit begins when the request leaves.
    pub async fn request(&self, lane: Lane, method: Method, path: &str, body: Vec<u8>) -> Result<Reply, Fault> {
        let (_turn, limit) = match lane {
            Lane::Call => (Some(self.calls.turn().await), self.patience),
            Lane::Renewal => (None, self.renewal_patience),
        };
        let lasting = match (self.trouble.get(), lane) {
            (Some(Trouble::Lasting), _) => None,
            (Some(Trouble::New), Lane::Renewal) => {
                let turn = timeout(limit / 2, self.lasting_turn.acquire()).await;
                turn.ok().and_then(Result::ok)
            }
            _ => self.lasting_turn.try_acquire().ok(),
        };
        let send = async |client: &RefCell<Client>| {
            let client = client.borrow().clone();
            self.exchange(&client, method.clone(), path, body.clone(), limit).await
        };
        let by_brief = async || {
            let reply = send(&self.brief).await?;
            if self.trouble.take() == Some(Trouble::Lasting) {
                self.renew_client(&self.lasting, 1, None);
            }
            Ok(reply)
        };
        let by_lasting = async || {
            let answer = send(&self.lasting).await;
            if answer.as_ref().is_err_and(is_about_the_way) && self.addresses.are_several() {
                self.trouble.set(Some(Trouble::Lasting));
            } else if answer.is_ok() && self.trouble.get() == Some(Trouble::Lasting) {
                self.trouble.set(None);
            }
            answer
        };
        let in_turn = async {
            let _turn = self.lasting_turn.acquire().await;
            by_lasting().await
        };
        let begun = Instant::now();
        let answer = match lasting {
            Some(_) => by_lasting().await,
            None => by_brief().await,
        };
        match answer {
            // Silence. A call may have the lasting connection, and wait there for all of connect_timeout; or new connections hang.
            Err(_) if lane == Lane::Renewal && begun.elapsed() >= limit => {
                let anew = async {
                    let answer = by_brief().await;
                    if answer.is_err() && lasting.is_none() {
                        // To drop the other one in the middle of its exchange would close its connection.
                        sleep_until(begun + 2 * limit).await;
                    }
                    answer
                };
                tokio::select! {
                    answer = anew => answer,
                    Ok(reply) = in_turn, if lasting.is_none() => {
                        self.trouble.set(Some(Trouble::New));
                        Ok(reply)
                    }
                }
            }
            // It never left, for want of a connection: another one may be open. What a renewal asks may be asked twice.
            Err(fault) if is_about_the_way(&fault) && (!fault.unanswered || lane == Lane::Renewal) => match lasting {
                Some(_) => by_brief().await,
                None => in_turn.await,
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
