//! Reaching a server by TCP, whichever of its addresses answers.

use parking_lot::Mutex;
use socket2::{SockRef, TcpKeepalive};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, lookup_host};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// How long one address of a name may take before the next one is tried beside it (RFC 8305, section 5).
const HEAD_START: Duration = Duration::from_millis(250);
/// How long a connection is silent before the system asks whether the other side is still there. Firewalls forget connections that are silent for
/// some minutes; the next call would then wait in vain for an answer.
const LONGEST_SILENCE: Duration = Duration::from_secs(30);

/// How many threads look up the same name at a time. While the name servers are silent, other names and certificates need threads too.
const LOOK_UPS: usize = 4;

/// A connection to a server: by TCP or a Unix socket, plain or encrypted.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Connects to one address. What is written leaves without delay, and an idle connection stays known on its way.
pub async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let probes = TcpKeepalive::new()
        .with_time(LONGEST_SILENCE)
        .with_interval(LONGEST_SILENCE / 3);
    // Where the system refuses that, the connection is good all the same.
    let _ = SockRef::from(&stream).set_tcp_keepalive(&probes);
    Ok(stream)
}

/// The look-ups of one name, and the last answer with the moment it came.
struct LookUps {
    turns: Arc<Semaphore>,
    last: Mutex<(Instant, Vec<SocketAddr>)>,
}

impl LookUps {
    /// Name servers rotate their answers. The addresses keep the order in which they were first seen, so that the next turn is another address.
    fn note(&self, mut found: Vec<SocketAddr>) -> Vec<SocketAddr> {
        let mut last = self.last.lock();
        found.sort_by_key(|address| last.1.iter().position(|known| known == address).unwrap_or(usize::MAX));
        *last = (Instant::now(), found.clone());
        found
    }
}

/// An answer that came while this waited for its turn serves it too.
async fn look_up(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    static ALL: Mutex<BTreeMap<(String, u16), Arc<LookUps>>> = Mutex::new(BTreeMap::new());
    let (name, asked) = ((host.to_owned(), port), Instant::now());
    let new = || {
        let (turns, last) = (Arc::new(Semaphore::new(LOOK_UPS)), Mutex::new((asked, Vec::new())));
        Arc::new(LookUps { turns, last })
    };
    let its = ALL.lock().entry(name.clone()).or_insert_with(new).clone();
    let turn = its.turns.clone().acquire_owned().await;
    let (came, found) = its.last.lock().clone();
    if came > asked && !found.is_empty() {
        return Ok(found);
    }
    // Its thread goes on, whoever still waits for it.
    let looking = tokio::spawn(async move {
        let _turn = turn;
        Ok(its.note(lookup_host(name).await?.collect()))
    });
    looking.await?
}

/// The addresses of a name. Each `turn` begins with another one: one that accepts a connection and says nothing is used only once.
pub async fn resolve(host: &str, port: u16, turn: usize) -> io::Result<Vec<SocketAddr>> {
    let mut found = look_up(host, port).await?;
    let count = found.len().max(1);
    found.rotate_left(turn % count);
    Ok(found)
}

/// The first connection that comes about to any of these addresses: one that swallows what is sent there costs a moment only.
pub async fn race(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let mut rest = addresses.into_iter();
    let mut under_way = JoinSet::new();
    let mut failure = io::Error::new(io::ErrorKind::NotFound, "the host has no address");
    loop {
        if let Some(address) = rest.next() {
            under_way.spawn(connect(address));
        }
        tokio::select! {
            done = under_way.join_next() => match done {
                None => return Err(failure),
                Some(Ok(Ok(stream))) => return Ok(stream),
                Some(Ok(Err(error))) => failure = error,
                Some(Err(error)) => failure = io::Error::other(error),
            },
            () = sleep(HEAD_START), if rest.len() > 0 => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_keep_their_order_however_the_name_server_rotates_them() {
        let of = |ports: &[u16]| Vec::from_iter(ports.iter().map(|port| SocketAddr::from(([127, 0, 0, 1], *port))));
        let (turns, last) = (Arc::new(Semaphore::new(1)), Mutex::new((Instant::now(), Vec::new())));
        let its = LookUps { turns, last };
        assert_eq!(its.note(of(&[2, 3, 1])), of(&[2, 3, 1]));
        assert_eq!(its.note(of(&[3, 1, 2])), of(&[2, 3, 1]));
        assert_eq!(its.note(of(&[4, 1, 2])), of(&[2, 1, 4]));
    }
}
