//! As whom, where and how to connect, resolved once per server; and what a failure there means to a lock.

use super::abandoned::Attempts;
use crate::backend::Context;
use crate::backend::net::endpoints::Endpoints;
use crate::backend::net::tls;
use crate::core::lease::LeaseConfig;
use crate::error::{Error, Kind, Result, chain};
use crate::options::{ChannelBinding, Credentials, RemoteOptions, Tls};
use crate::url::Server;
use std::cell::{Cell, OnceCell, RefCell};
use std::error::Error as _;
use std::fmt::Display;
use std::io;
use std::time::Duration;
use tokio_postgres::config::{self, SslMode};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Config, Error as Failure};
use tokio_postgres_rustls::MakeRustlsConnect;

/// How long it may take from one heartbeat to the next.
const LONGEST_BEAT: Duration = Duration::from_secs(5);

/// What tells a session from all others of its server, also from a later one with the same process id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct SessionId {
    pub pid: i32,
    /// Microseconds since 1970, by the server's clock.
    pub started: i64,
    /// When its server was started: after a restart, process ids repeat.
    pub server: i64,
    /// Behind a pooler, which lends one server session to client after client: a random number for our use of it, see [`super::sql::mark`].
    pub marker: Option<i32>,
}

/// Which start of which server a session belongs to. Sessions of different ones share no locks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Instance {
    /// Microseconds since 1970, by the server's clock.
    pub started: i64,
    /// As `server_version_num`.
    pub version: i32,
}

/// What is told of the end of a session.
type OnEnd = Box<dyn Fn(SessionId, &Error)>;

/// Everything that the sessions of one server have in common.
pub struct Login {
    pub endpoints: Endpoints,
    pub has_several_hosts: bool,
    pub options: RemoteOptions,
    pub terms: LeaseConfig,
    pub context: Context,
    /// For the driver: all but user and password.
    pub config: Config,
    /// Sessions that ended on this side without the server's word for it: they may still hold, or wait for, their locks.
    pub left_behind: RefCell<Vec<SessionId>>,
    /// Is told of the end of each session, once that is complete, and why.
    pub on_end: OnceCell<OnEnd>,
    /// Is told of each session that stays open until somebody closes it.
    pub on_open: OnceCell<Box<dyn Fn()>>,
    /// Whether the main session was cut, and there is no other yet.
    pub is_away: Cell<bool>,
    /// Where the sessions are, while there are any. Another server may answer under the same name, and its locks have nothing to do with these.
    pub home: Cell<Option<Instance>>,
    /// The main session, while it is open. When that is cut, the sessions have no home; without one, when a service session is.
    pub main: Cell<Option<SessionId>>,
    /// Whether a connection pooler stands between us and the server: found out with the main session.
    pub is_pooled: Cell<bool>,
    pub attempts: Attempts,
    /// No more sessions are wanted.
    pub is_closed: Cell<bool>,
    /// Whether the server has ever let us in: what was once fit for locks will be so again.
    pub was_in: Cell<bool>,
    /// Whether a statement has ever found itself in a session that was not its own.
    pub is_shared: Cell<bool>,
    credentials: Credentials,
}

impl Login {
    /// `name` is what the sessions are called unless the user has chosen a name.
    pub fn new(server: &Server, context: Context, name: String) -> Self {
        let mut config = Config::new();
        let given = server.options.application_name.clone();
        config
            .dbname(server.database.as_deref().unwrap_or("template1"))
            .application_name(given.unwrap_or(name))
            .channel_binding(match server.options.channel_binding {
                ChannelBinding::Disable => config::ChannelBinding::Disable,
                ChannelBinding::Prefer => config::ChannelBinding::Prefer,
                ChannelBinding::Require => config::ChannelBinding::Require,
            })
            .ssl_mode(match server.options.tls {
                Tls::Off => SslMode::Disable,
                Tls::Prefer => SslMode::Prefer,
                Tls::Verify | Tls::Chain | Tls::Insecure => SslMode::Require,
            });
        let ttl = server.options.ttl;
        // Thieves are seen with the heartbeats as well.
        let renew_every = LONGEST_BEAT.min(ttl / 3);
        Self {
            endpoints: Endpoints::new(&server.addresses),
            has_several_hosts: server.addresses.len() > 1,
            options: server.options.clone(),
            terms: LeaseConfig { ttl, renew_every },
            context,
            config,
            left_behind: RefCell::default(),
            on_end: OnceCell::new(),
            on_open: OnceCell::new(),
            is_away: Cell::new(false),
            home: Cell::new(None),
            main: Cell::new(None),
            is_pooled: Cell::new(false),
            attempts: Attempts::default(),
            is_closed: Cell::new(false),
            was_in: Cell::new(false),
            is_shared: Cell::new(false),
            credentials: server.credentials.clone(),
        }
    }

    /// The driver's configuration for a connection that is made now: user and password may come from a function of the program.
    pub async fn current(&self) -> Result<Config> {
        let mut config = self.config.clone();
        let given = self.credentials.current(self.options.connect_timeout).await?;
        if let Some(user) = given.user {
            config.user(user);
        }
        if let Some(password) = given.password {
            config.password(password.reveal());
        }
        if config.get_user().is_none() {
            // As the driver does, which would not tell what is wrong: in a container, the user of the process may have no name.
            let nameless = || {
                Error::new(
                    Kind::Auth,
                    "no user for PostgreSQL: the user of this process has no name; write one into the URL, or set PGUSER",
                )
            };
            // It may come from a directory server, for which this thread must not wait.
            let name = tokio::task::spawn_blocking(|| whoami::username().ok()).await;
            config.user(name.ok().flatten().ok_or_else(nameless)?);
        }
        Ok(config)
    }

    /// What encrypts a connection that is made now: the certificate files may have been replaced since the last one.
    pub async fn tls(&self) -> Result<Option<MakeRustlsConnect>> {
        if self.options.tls == Tls::Off {
            return Ok(None);
        }
        let config = tls::client_config(&self.options).await?;
        Ok(Some(MakeRustlsConnect::new(config)))
    }

    /// Tells of a session that stays open until somebody closes it.
    pub fn has_opened(&self) {
        if let Some(tell) = self.on_open.get() {
            tell();
        }
    }

    /// The error of a server that has not answered within `connect_timeout`.
    pub fn silence(&self) -> Error {
        silent(self.endpoints.current(), self.options.connect_timeout)
    }

    /// Foreign text without the password.
    pub fn masked(&self, text: &str) -> String {
        self.credentials.mask(text)
    }
}

/// How a statement failed.
#[derive(Debug, Clone)]
pub enum Fault {
    /// The connection is gone, and with it the session and all it held.
    Gone(Error),
    /// The statement was cancelled. What it had done to a lock before that stays done.
    Cancelled(Error),
    /// The server refused it. What it had done to a lock before that stays done.
    Refused(Error),
}

/// What a session is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// To hold all locks that were free when they were asked for.
    Main,
    /// To wait for a lock, and to hold it.
    Wait,
    /// To look after others.
    Service,
}

/// How often in a row a statement is executed again that was cancelled.
const MOST_CANCELS: u32 = 100;

/// Executes a statement again while it is cancelled: by an operator, or because a wait had ended that was to begin anew. `work` is
/// told whether it was cancelled before, perhaps in the moment in which it had done what it does.
pub async fn uncancelled<T>(mut work: impl AsyncFnMut(bool) -> Result<T, Fault>) -> Result<T, Fault> {
    let mut cancels = 0;
    loop {
        match work(cancels > 0).await {
            Err(Fault::Cancelled(_)) if cancels < MOST_CANCELS => cancels += 1,
            outcome => return outcome,
        }
    }
}

impl From<Fault> for Error {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Gone(error) | Fault::Cancelled(error) | Fault::Refused(error) => error,
        }
    }
}

/// What the failure of a statement means.
pub fn fault_of(login: &Login, peer: &str, failure: &Failure) -> Fault {
    let error = describe(login, peer, failure);
    match failure.code() {
        Some(&SqlState::QUERY_CANCELED | &SqlState::LOCK_NOT_AVAILABLE) => Fault::Cancelled(error),
        Some(_) if is_shared(failure) => {
            login.is_shared.set(true);
            // The pooler's mode may have been changed: the next session is compared again.
            login.is_pooled.set(false);
            Fault::Gone(error)
        }
        // The server itself closes the connection then.
        Some(_) if error.kind == Kind::Connect => Fault::Gone(error),
        Some(_) => Fault::Refused(error),
        None if is_misunderstanding(failure) => Fault::Refused(error),
        None => Fault::Gone(error),
    }
}

/// What the end of a connection, or of an attempt to make one, means.
pub fn describe(login: &Login, peer: &str, failure: &Failure) -> Error {
    if is_shared(failure) {
        return shares_sessions(peer);
    }
    if let Some(error) = failure.as_db_error() {
        let kind = kind_of(error.code().code(), error.message());
        let what = match kind {
            Kind::Auth => format!("PostgreSQL at {peer} refuses access"),
            Kind::Connect => format!("PostgreSQL at {peer} is not available"),
            _ => format!("PostgreSQL at {peer} reports: {}", login.masked(error.message())),
        };
        let mut cause = format!("{} (SQLSTATE {})", error.message(), error.code().code());
        for more in [error.detail(), error.hint()].into_iter().flatten() {
            cause.push_str("; ");
            cause.push_str(more);
        }
        return Error::new(kind, what).because(login.masked(&cause));
    }
    if let Some(error) = tls::describe(failure, peer) {
        return error;
    }
    let cause = login.masked(&chain(failure));
    // The kind of these failures is private to the driver; their texts are what can be told apart.
    let (kind, message) = match failure.to_string().as_str() {
        "error performing TLS handshake" if !is_cut(failure) => {
            (Kind::Tls, format!("TLS to PostgreSQL at {peer} failed"))
        }
        "authentication error" | "invalid configuration" => {
            (Kind::Auth, format!("PostgreSQL at {peer} refuses access"))
        }
        _ if is_misunderstanding(failure) => return not_postgresql(peer).because(cause),
        _ => {
            let message = format!("the connection to PostgreSQL at {peer} was lost");
            (Kind::Connect, message)
        }
    };
    Error::new(kind, message).because(cause)
}

/// Nothing has come from the server for so long.
pub fn silent(peer: impl Display, limit: Duration) -> Error {
    Error::new(
        Kind::Connect,
        format!("PostgreSQL at {peer} did not answer in {limit:.1?}"),
    )
}

/// Whatever answers there, it is something else.
pub fn not_postgresql(peer: &str) -> Error {
    Error::new(Kind::Server, format!("the server at {peer} is not PostgreSQL"))
}

pub fn shares_sessions(peer: &str) -> Error {
    let message = format!(
        "a connection pooler at {peer} shares server sessions between clients: locks need one session each \
         (pool_mode = session, with a reset in between), or a direct connection"
    );
    Error::new(Kind::Server, message)
}

fn is_shared(failure: &Failure) -> bool {
    (failure.as_db_error()).is_some_and(|error| error.message().contains(super::sql::SHARED_SESSION))
}

/// Whether a handshake failed because its connection did. The driver reports a host name that TLS cannot verify as invalid input.
fn is_cut(failure: &Failure) -> bool {
    let cause = failure.source().and_then(|cause| cause.downcast_ref::<io::Error>());
    cause.is_some_and(|cause| cause.kind() != io::ErrorKind::InvalidInput)
}

fn is_misunderstanding(failure: &Failure) -> bool {
    let text = failure.to_string();
    text == "unexpected message from server"
        || text == "error parsing response from server"
        || text.starts_with("error deserializing")
        || chain(failure).contains("invalid message")
}

fn kind_of(code: &str, message: &str) -> Kind {
    match code {
        // PgBouncer has this one code for all that it says.
        "08P01" if message.contains("authentication failed") => Kind::Auth,
        "08P01" if message.starts_with("no such database") || message.ends_with("does not exist") => Kind::Server,
        "42501" => Kind::Auth,
        _ if code.starts_with("28") => Kind::Auth,
        // Shutdown and start-up, connections that were idle for too long, too many connections, connection exceptions: all of them pass. So does
        // a cancel, which also hits sessions that are only being opened: PostgreSQL 18 lists them for whoever cancels everything.
        "57014" | "57P01" | "57P02" | "57P03" | "57P04" | "57P05" | "25P03" | "53300" | "55P03" => Kind::Connect,
        _ if code.starts_with("08") => Kind::Connect,
        _ => Kind::Server,
    }
}
