//! Which host and which of its addresses a new connection goes to.
//!
//! One rule holds for hosts and for addresses: the one that worked last comes first, and one that fails goes to the end.
//! Whether a request may be sent again is for each store to decide.

use super::dial::Host;
use super::socket::Socket;
use crate::url::Address;
use futures_util::future::OptionFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout_at};

/// The hosts of one server. All connections to the server share one `Endpoints`, also across threads.
pub struct Endpoints {
    /// Never empty. The best comes first.
    hosts: Mutex<Vec<Entry>>,
}

struct Entry {
    host: Address,
    /// The position in the URL.
    index: usize,
    /// The address that worked last, unless it has failed since.
    preferred: Option<SocketAddr>,
}

/// Why [`Endpoints::connect`] has no connection.
#[derive(Debug)]
pub enum ConnectError<E> {
    /// The name was not resolved, or no address accepted a connection.
    Unreachable(io::Error),
    /// The most severe failure of a handshake; among equals, the first.
    Handshake(E),
}

/// What a failed attempt means for the other hosts or addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// No useful answer. The other hosts or addresses are tried, and each is waited for until its attempt ends.
    Unavailable,
    /// A server has refused. The others are still tried. But the time limit is divided among them, and one that has used up its share is not waited for.
    Refused,
    /// The others would say the same, and are not tried.
    Final,
}

impl Endpoints {
    /// `hosts` must not be empty, which holds for those of a URL.
    pub fn new(hosts: &[Address]) -> Self {
        let endpoints = Self {
            hosts: Mutex::default(),
        };
        endpoints.replace(hosts);
        endpoints
    }

    /// Takes these hosts in this order. A host that stays keeps its preferred address. An empty list changes nothing.
    pub fn replace(&self, hosts: &[Address]) {
        if hosts.is_empty() {
            return;
        }
        let mut known = self.hosts.lock();
        let entry = |(index, host): (usize, &Address)| Entry {
            host: host.clone(),
            index,
            preferred: (known.iter().find(|old| old.host == *host)).and_then(|old| old.preferred),
        };
        *known = hosts.iter().enumerate().map(entry).collect();
    }

    /// The host to try first.
    pub fn current(&self) -> Address {
        self.hosts.lock()[0].host.clone()
    }

    /// The address of `host` that worked last, unless it has failed since.
    pub fn preferred(&self, host: &Address) -> Option<SocketAddr> {
        self.hosts.lock().iter().find(|entry| entry.host == *host)?.preferred
    }

    /// How many servers the hosts' names resolved to at their last look-up. Each host counts as at least one.
    pub fn count(&self) -> usize {
        self.hosts
            .lock()
            .iter()
            .map(|entry| resolver(&entry.host).count())
            .sum()
    }

    /// As [`Self::count`], for one host.
    pub fn count_of(host: &Address) -> usize {
        resolver(host).count()
    }

    /// Resolves `host`, which is no Unix socket. The preferred address comes first, and those that have failed come last.
    pub async fn candidates(&self, host: &Address) -> io::Result<Vec<SocketAddr>> {
        let mut found = resolver(host).resolve().await?;
        let preferred = self.preferred(host).map(|address| address.ip());
        found.sort_by_key(|address| Some(address.ip()) != preferred);
        Ok(found)
    }

    /// `host` has answered, at `address` if that is known.
    pub fn succeeded(&self, host: &Address, address: Option<SocketAddr>) {
        let mut hosts = self.hosts.lock();
        if let Some(at) = hosts.iter().position(|entry| entry.host == *host) {
            hosts[at].preferred = address.or(hosts[at].preferred);
            hosts[..=at].rotate_right(1);
        }
    }

    /// `host` has failed at `address`, or else at its preferred address. Several reports of one failure count as one.
    pub fn failed(&self, host: &Address, address: Option<SocketAddr>) {
        let mut hosts = self.hosts.lock();
        for entry in hosts.iter_mut().filter(|entry| entry.host == *host) {
            if let Some(address) = address.or(entry.preferred) {
                resolver(host).blame(address.ip());
                entry.preferred.take_if(|preferred| preferred.ip() == address.ip());
            }
        }
        hosts.sort_by_key(|entry| entry.host == *host);
    }

    /// A TCP connection to the first candidate of `host` that accepts. The caller reports whether a server answers there.
    pub async fn dial(&self, host: &Address) -> io::Result<Socket> {
        self.reach(host, &self.candidates(host).await?).await
    }

    /// As [`Self::dial`], among `candidates` that the caller has resolved already.
    pub async fn reach(&self, host: &Address, candidates: &[SocketAddr]) -> io::Result<Socket> {
        resolver(host).reach(candidates).await
    }

    /// The first successful `handshake` at an address of `host`, which is no Unix socket. Records successes and failures.
    ///
    /// An address that accepts a connection and stays silent may be dead or slow. So the time until `deadline` is divided among the addresses. When one has
    /// used up its share, its attempt goes on, and the attempt at the next address begins beside it.
    /// `deadline` bounds the look-up and TCP; `handshake` must bound itself.
    pub async fn connect<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        host: &Address,
        deadline: Instant,
        severity: impl Fn(&E) -> Severity,
        handshake: impl Fn(Socket, SocketAddr) -> F,
    ) -> Result<T, ConnectError<E>> {
        let found = within(deadline, self.candidates(host)).await;
        let found = found.map_err(ConnectError::Unreachable)?;
        let count = found.len().max(1);
        let untried = Mutex::new(found);
        let reached = Mutex::new(vec![None; count]);
        let attempt = async |turn: usize| {
            let rest = untried.lock().clone();
            let stream = within(deadline, resolver(host).reach(&rest)).await;
            let stream = stream.and_then(|stream| Ok((stream.peer_addr()?, stream)));
            let (address, stream) = stream.map_err(|error| {
                untried.lock().clear();
                ConnectError::Unreachable(error)
            })?;
            untried.lock().retain(|other| *other != address);
            reached.lock()[turn] = Some(address);
            let connection = handshake(stream, address).await.map_err(ConnectError::Handshake)?;
            self.succeeded(host, Some(address));
            Ok(connection)
        };
        let rank = |error: &ConnectError<E>| match error {
            ConnectError::Unreachable(_) => None,
            ConnectError::Handshake(error) => Some(severity(error)),
        };
        let severity = |error: &_| rank(error).unwrap_or(Severity::Unavailable);
        let passed = |turn: usize| self.failed(host, reached.lock()[turn]);
        let outcome = staggered(count, deadline - Instant::now(), severity, passed, attempt).await;
        outcome.map_err(|errors| {
            let worst = errors.into_iter().rev().map(|(_, error)| error).max_by_key(rank);
            worst.unwrap_or_else(|| ConnectError::Unreachable(io::ErrorKind::NotFound.into()))
        })
    }

    /// The first success of `open` at any host, staggered over `limit` like [`connect`](Self::connect). Records successes and failures.
    /// `open` must bound itself.
    ///
    /// # Errors
    /// At least one, in the order of the URL, so that a message does not depend on which host came first.
    pub async fn any_host<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        limit: Duration,
        severity: impl Fn(&E) -> Severity,
        open: impl Fn(Address) -> F,
    ) -> Result<T, Vec<E>> {
        let hosts = Vec::from_iter(self.hosts.lock().iter().map(|entry| (entry.host.clone(), entry.index)));
        let attempt = async |turn: usize| {
            let host = &hosts[turn].0;
            open(host.clone()).await.inspect(|_| self.succeeded(host, None))
        };
        let passed = |turn: usize| self.failed(&hosts[turn].0, None);
        let outcome = staggered(hosts.len(), limit, severity, passed, attempt).await;
        outcome.map_err(|mut errors| {
            errors.sort_by_key(|(turn, _)| hosts[*turn].1);
            errors.into_iter().map(|(_, error)| error).collect()
        })
    }
}

/// The record of the look-ups and failed addresses of `host`. It is kept per process, so it outlasts an `open()` that fails.
fn resolver(host: &Address) -> Arc<Host> {
    Host::of(&host.host, host.port)
}

async fn within<T>(deadline: Instant, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let limit = deadline - Instant::now();
    let silent = |_| io::Error::new(io::ErrorKind::TimedOut, format!("no answer in {limit:.1?}"));
    timeout_at(deadline, work).await.map_err(silent)?
}

/// The first success of `count` attempts, or the failures with their turns. An attempt begins when its predecessor is `passed`: the predecessor
/// has failed, or has used up its share of `limit` and goes on beside the new attempt.
async fn staggered<T, E, F: Future<Output = Result<T, E>>>(
    count: usize,
    limit: Duration,
    severity: impl Fn(&E) -> Severity,
    passed: impl Fn(usize),
    attempt: impl Fn(usize) -> F,
) -> Result<T, Vec<(usize, E)>> {
    let deadline = Instant::now() + limit;
    let numbered = async |turn| (turn, attempt(turn).await);
    let (mut running, mut errors) = (FuturesUnordered::new(), Vec::new());
    let (mut next, mut is_due, mut share_ends) = (0, true, None);
    loop {
        if is_due && next < count {
            let left = u32::try_from(count - next).unwrap_or(u32::MAX);
            share_ends = (left > 1).then(|| Instant::now() + (deadline - Instant::now()) / left);
            running.push(numbered(next));
            (next, is_due) = (next + 1, false);
        }
        tokio::select! {
            biased;
            ended = running.next() => match ended {
                None => return Err(errors),
                Some((_, Ok(connection))) => return Ok(connection),
                Some((turn, Err(error))) => {
                    if turn + 1 == next {
                        passed(turn);
                        is_due = true;
                    }
                    errors.push((turn, error));
                }
            },
            Some(()) = OptionFuture::from(share_ends.map(sleep_until)) => {
                passed(next - 1);
                is_due = true;
            }
        }
        match errors.iter().map(|(_, error)| severity(error)).max() {
            Some(Severity::Final) => return Err(errors),
            Some(Severity::Refused) if is_due && next == count => return Err(errors),
            Some(Severity::Refused | Severity::Unavailable) | None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::pending;
    use tokio::sync::Notify;

    const LONG: Duration = Duration::from_secs(3600);

    fn host(port: u16) -> Address {
        let host = "127.0.0.1".into();
        Address { host, port }
    }

    fn three() -> Endpoints {
        Endpoints::new(&[1, 2, 3].map(host))
    }

    #[test]
    fn the_host_that_worked_comes_first_and_a_failure_counts_once() {
        let endpoints = three();
        endpoints.succeeded(&host(3), None);
        assert_eq!(endpoints.current(), host(3));
        endpoints.failed(&host(3), None);
        endpoints.failed(&host(3), None);
        assert_eq!(endpoints.current(), host(1));
        endpoints.failed(&host(1), None);
        assert_eq!(endpoints.current(), host(2));
    }

    #[test]
    fn a_preferred_address_outlasts_a_new_list_and_the_failure_of_another_address() {
        let endpoints = three();
        let [good, bad] = [1, 2].map(|last| Some(SocketAddr::from(([127, 0, 0, last], 2))));
        endpoints.succeeded(&host(2), good);
        endpoints.failed(&host(2), bad);
        endpoints.replace(&[4, 2].map(host));
        endpoints.replace(&[]);
        assert_eq!((endpoints.current(), endpoints.preferred(&host(2))), (host(4), good));
        endpoints.failed(&host(2), None);
        assert_eq!(endpoints.preferred(&host(2)), None);
    }

    #[tokio::test]
    async fn a_silent_host_and_a_failing_one_leave_time_for_the_next() {
        let endpoints = three();
        let open = async |host: Address| match host.port {
            1 => pending().await,
            2 => Err(Severity::Refused),
            port => Ok(port),
        };
        assert_eq!(endpoints.any_host(Duration::ZERO, Clone::clone, open).await, Ok(3));
        assert_eq!(endpoints.current(), host(3));
    }

    #[tokio::test]
    async fn a_slow_host_is_waited_for_unless_another_has_refused() {
        for (others, is_reached) in [(Severity::Unavailable, true), (Severity::Refused, false)] {
            let last_failed = Notify::new();
            let open = async |host: Address| {
                match host.port {
                    1 => last_failed.notified().await,
                    3 => last_failed.notify_one(),
                    _ => {}
                }
                if host.port == 1 { Ok(()) } else { Err(others) }
            };
            let outcome = three().any_host(Duration::ZERO, Clone::clone, open).await;
            assert_eq!(outcome.is_ok(), is_reached);
        }
    }

    #[tokio::test]
    async fn errors_have_the_order_of_the_url_and_a_final_one_ends_the_search() {
        let endpoints = three();
        endpoints.succeeded(&host(3), None);
        let open = async |host: Address| Err::<(), _>(host.port);
        assert_eq!(
            endpoints.any_host(LONG, |_| Severity::Refused, open).await,
            Err(vec![1, 2, 3])
        );
        assert_eq!(endpoints.any_host(LONG, |_| Severity::Final, open).await, Err(vec![3]));
    }
}
