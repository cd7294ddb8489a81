//! Reaching a server by TCP, whichever of its addresses answers.

use super::background::PerKey;
use socket2::{SockRef, TcpKeepalive};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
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

/// The addresses of a name. Each `turn` begins with another one: one that accepts a connection and says nothing is used only once.
pub async fn resolve(host: &str, port: u16, turn: usize) -> io::Result<Vec<SocketAddr>> {
    static TURNS: PerKey<String, Semaphore> = PerKey::new();
    let turns = TURNS.of(host.to_owned(), || Semaphore::new(LOOK_UPS));
    let (looking, host) = (turns.acquire_owned().await, host.to_owned());
    // Its thread goes on, whoever still waits for it.
    let look_up = tokio::spawn(async move {
        let _turn = looking;
        lookup_host((host, port)).await.map(Vec::from_iter)
    });
    let mut found = look_up.await??;
    // Name servers rotate their answers too.
    if turn > 0 {
        found.sort_unstable();
    }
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
