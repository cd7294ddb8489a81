//! The socket below a session: how it is opened, what it tells about who answers, and how it ends.

use crate::backend::net::bounded::Bounded;
use crate::backend::net::dial::{Host, Stream, race};
use crate::url::Address;
use socket2::{SockRef, TcpKeepalive};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// A connection to a server, before TLS.
pub type Wire = Bounded<Box<dyn Stream>>;

/// Whether a PostgreSQL server may begin like this: with a yes or no to TLS, a request for authentication, an error, a
/// notice, or a word about protocol versions.
pub fn is_postgresql(byte: u8) -> bool {
    b"SNREv".contains(&byte)
}

/// The IP addresses of a host. A directory has none.
pub async fn look_up(address: &Address, limit: Duration) -> io::Result<Vec<SocketAddr>> {
    if address.host.starts_with('/') {
        return Ok(Vec::new());
    }
    within(limit, Host::of(&address.host, address.port).resolve()).await
}

/// Connects to one of the addresses `found` and tells which, or to the socket in a directory if the host begins with a slash. A connection
/// on which nothing is heard for about `silence` is ended by the operating system.
pub async fn open(
    address: &Address,
    found: &[SocketAddr],
    limit: Duration,
    silence: Duration,
) -> io::Result<(Wire, Option<SocketAddr>)> {
    let connecting = async {
        if address.host.starts_with('/') {
            #[cfg(unix)]
            {
                let path = format!("{}/.s.PGSQL.{}", address.host, address.port);
                let stream = tokio::net::UnixStream::connect(path).await?;
                return Ok((Wire::new(Box::new(stream)), None));
            }
        }
        let stream = race(found.to_vec()).await?;
        tune(&stream, silence);
        let reached = stream.peer_addr().ok();
        Ok((Wire::new(Box::new(stream)), reached))
    };
    within(limit, connecting).await
}

async fn within<T>(limit: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let silent = |_| {
        Err(io::Error::new(
            io::ErrorKind::TimedOut,
            format!("no answer in {limit:?}"),
        ))
    };
    timeout(limit, work).await.unwrap_or_else(silent)
}

/// Where the system refuses that, our own signs of life find out the same.
fn tune(stream: &TcpStream, silence: Duration) {
    let second = Duration::from_secs(1);
    let probes = TcpKeepalive::new()
        .with_time((silence / 2).max(second))
        .with_interval((silence / 6).max(second));
    #[cfg(not(windows))]
    let probes = probes.with_retries(3);
    let socket = SockRef::from(stream);
    let _ = socket.set_tcp_keepalive(&probes);
    #[cfg(target_os = "linux")]
    let _ = socket.set_tcp_user_timeout(Some(silence.max(second)));
}
