//! Reaching a server by TCP, whichever of its addresses answers.

use super::background::PerKey;
use parking_lot::Mutex;
use socket2::{SockRef, TcpKeepalive};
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
    last: Mutex<Option<(Instant, Vec<SocketAddr>)>>,
}

/// An answer that came while this waited for its turn serves it too.
async fn look_up(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    static ALL: PerKey<(String, u16), LookUps> = PerKey::new();
    let (name, asked) = ((host.to_owned(), port), Instant::now());
    let its = ALL.of(name.clone(), || LookUps {
        turns: Arc::new(Semaphore::new(LOOK_UPS)),
        last: Mutex::default(),
    });
    let turn = its.turns.clone().acquire_owned().await;
    if let Some((_, found)) = its.last.lock().as_ref().filter(|(came, _)| *came > asked) {
        return Ok(found.clone());
    }
    // Its thread goes on, whoever still waits for it.
    let looking = tokio::spawn(async move {
        let _turn = turn;
        let found: Vec<_> = lookup_host(name).await?.collect();
        *its.last.lock() = Some((Instant::now(), found.clone()));
        Ok(found)
    });
    looking.await?
}

/// The addresses of a name. Each `turn` begins with another one: one that accepts a connection and says nothing is used only once.
pub async fn resolve(host: &str, port: u16, turn: usize) -> io::Result<Vec<SocketAddr>> {
    let mut found = look_up(host, port).await?;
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
