//! Sends `hello` to several hosts concurrently, to learn the role of each. The search for the primary uses this.

use super::connection::Connection;
use super::fault;
use super::hello::{self, Hello};
use bson::RawDocumentBuf;
use bson::raw::cstr;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use ipc_mutex_backend::net::dial::Stream;
use ipc_mutex_backend::net::endpoints::{ConnectError, Endpoints, Severity};
use ipc_mutex_backend::net::tls;
use ipc_mutex_backend::options::Tls;
use ipc_mutex_backend::url::{Address, Server};
use ipc_mutex_core::error::{Error, Kind, Result};
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use std::{io, slice};
use tokio::time::{Instant, sleep};
use tokio_rustls::TlsConnector;

/// The pause between two `hello` commands to one server. The specification of MongoDB's drivers allows no shorter one.
const INTERVAL: Duration = Duration::from_millis(500);
/// The most hosts that one survey contacts. A replica set has at most 50 members, and the URL may list each of them under a second name.
const MOST_HOSTS: usize = 100;

pub type Answer = Result<(Connection, Hello)>;

/// The hosts being contacted, and the `hello` commands under way. Dropping a survey closes the connections that it still has.
pub struct Survey {
    dialer: Rc<Dialer>,
    hosts: Vec<Address>,
    questions: FuturesUnordered<LocalBoxFuture<'static, (Address, Answer)>>,
}

impl Survey {
    /// With a `user`, as `<database>.<name>`, the answers tell how that user can log in.
    pub fn new(server: &Rc<Server>, user: Option<String>) -> Self {
        Self {
            dialer: Rc::new(Dialer {
                server: server.clone(),
                user,
            }),
            hosts: Vec::new(),
            questions: FuturesUnordered::new(),
        }
    }

    pub fn hosts(&self) -> &[Address] {
        &self.hosts
    }

    /// Adds those of `hosts` that the survey does not have yet, and contacts them after `delay`.
    pub fn add(&mut self, hosts: &[Address], delay: Duration) {
        for host in hosts {
            if self.hosts.len() < MOST_HOSTS && !self.hosts.contains(host) {
                self.hosts.push(host.clone());
                self.ask(host.clone(), None, delay);
            }
        }
    }

    /// Sends `hello` to `host` again after a pause. This reuses the connection of the `last` answer, or reconnects if `last` is an error.
    pub fn repeat(&mut self, host: Address, last: Answer) {
        self.ask(host, last.ok().map(|(connection, _)| connection), INTERVAL);
    }

    /// The next answer or failure of any host. This waits forever if the hosts stay silent or no command is under way, so the caller must set a timeout.
    pub async fn next(&mut self) -> (Address, Answer) {
        match self.questions.next().await {
            Some(answered) => answered,
            None => std::future::pending().await,
        }
    }

    fn ask(&mut self, host: Address, connection: Option<Connection>, delay: Duration) {
        let dialer = self.dialer.clone();
        self.questions.push(Box::pin(async move {
            if !delay.is_zero() {
                sleep(delay).await;
            }
            let answer = match connection {
                Some(connection) => dialer.ask(connection, hello::again()).await,
                None => dialer.connect(&host).await,
            };
            (host, answer)
        }));
    }
}

struct Dialer {
    server: Rc<Server>,
    user: Option<String>,
}

impl Dialer {
    async fn connect(&self, host: &Address) -> Answer {
        let unreachable = |cause| fault::of_network(&cause, host, &self.server, true);
        if host.port == 0 {
            let stream = unix_socket(&host.host).await.map_err(unreachable)?;
            return self.shake_hands(host, None, stream).await;
        }
        let severity = |error: &Error| match error.kind {
            Kind::Connect => Severity::Unavailable,
            _ => Severity::Refused,
        };
        let handshake = |socket, address: SocketAddr| self.shake_hands(host, Some(address.ip()), Box::new(socket));
        let (addresses, deadline) = (
            Endpoints::new(slice::from_ref(host)),
            Instant::now() + self.server.options.connect_timeout,
        );
        let outcome = addresses.connect(host, deadline, severity, handshake).await;
        outcome.map_err(|error| match error {
            ConnectError::Unreachable(cause) => unreachable(cause),
            ConnectError::Handshake(error) => error,
        })
    }

    async fn shake_hands(&self, host: &Address, address: Option<IpAddr>, mut stream: Box<dyn Stream>) -> Answer {
        if self.server.options.tls != Tls::Off {
            let connector = TlsConnector::from(Arc::new(tls::client_config(&self.server.options).await?));
            let encrypted = connector.connect(tls::server_name(&host.host)?, stream).await;
            stream = Box::new(encrypted.map_err(|cause| fault::of_network(&cause, host, &self.server, true))?);
        }
        self.ask(Connection::new(&self.server, host, address, stream), hello::handshake())
            .await
    }

    async fn ask(&self, mut connection: Connection, mut command: RawDocumentBuf) -> Answer {
        if let Some(user) = &self.user {
            command.append(cstr!("saslSupportedMechs"), user.as_str());
        }
        let reply = connection.run("admin", command).await?;
        Ok((connection, Hello::of(&reply)))
    }
}

#[cfg(unix)]
async fn unix_socket(path: &str) -> io::Result<Box<dyn Stream>> {
    Ok(Box::new(tokio::net::UnixStream::connect(path).await?))
}

#[cfg(not(unix))]
async fn unix_socket(_path: &str) -> io::Result<Box<dyn Stream>> {
    Err(io::Error::new(
        io::ErrorKind::Unsupported,
        "this system has no Unix sockets",
    ))
}
