//! What the failures of the server and of the network mean.

use super::fields;
use bson::RawDocument;
use ipc_mutex_backend::net::tls;
use ipc_mutex_backend::options::Tls;
use ipc_mutex_backend::url::{Address, Server};
use ipc_mutex_core::error::{Error, Kind};
use std::fmt::Display;
use std::io::{self, ErrorKind};

const TIME_LIMIT: i64 = 50;
const WRITE_CONCERN_TIMEOUT: i64 = 64;
/// Atlas gives this code to all refusals of its proxy.
const ATLAS: i64 = 8000;
pub const NOT_PRIMARY: i64 = 10107;
pub const DUPLICATE_KEY: i64 = 11000;

pub const READ_ONLY: &str = "is read-only, as a secondary is: connect to the primary";
pub const NO_MAJORITY: &str =
    "got no confirmation from a majority: a secondary is down or lags, and an arbiter does not count";

/// A command's failure.
#[derive(Debug)]
pub struct Failure {
    pub error: Error,
    /// The server's number for it. `None` if the server has not answered properly.
    pub code: Option<i64>,
}

impl Failure {
    pub fn is_timeout(&self) -> bool {
        matches!(self.code, Some(TIME_LIMIT | WRITE_CONCERN_TIMEOUT))
    }

    /// Whether the client must look for the primary again.
    pub fn is_outage(&self) -> bool {
        self.error.kind == Kind::Connect && !self.is_timeout()
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        failure.error
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self { error, code: None }
    }
}

pub fn at(peer: &dyn Display, kind: Kind, what: &str) -> Error {
    Error::new(kind, format!("MongoDB at {peer} {what}"))
}

pub fn silent(peer: &dyn Display, server: &Server) -> Error {
    at(
        peer,
        Kind::Connect,
        &format!("did not answer in {:?}", server.options.connect_timeout),
    )
}

pub fn unexpected(peer: &Address) -> Error {
    at(
        peer,
        Kind::Server,
        "gave an unexpected answer: locks need MongoDB 5.0 or later",
    )
}

/// A server whose TLS settings differ from ours just closes the connection, which then `is_new`.
pub fn of_network(cause: &io::Error, peer: &Address, server: &Server, is_new: bool) -> Error {
    if let Some(error) = tls::describe_with(cause, &peer.to_string(), tls::CaAdvice::of(&server.options)) {
        return error;
    }
    let is_closed = matches!(
        cause.kind(),
        ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe
    );
    let what = match (is_closed, is_new, server.options.tls) {
        (false, ..) => "cannot be reached",
        (_, false, _) => "closed the connection",
        (_, _, Tls::Off) => "closed the connection: if it requires TLS, add tls=true to the URL",
        _ => "closed the connection: it may not offer TLS, or may require a client certificate",
    };
    at(peer, Kind::Connect, what).because(cause)
}

/// The failure of a command as a whole. A write with a `writeConcernError` may still land, whatever else the reply says.
pub fn of_reply(reply: &RawDocument, peer: &Address, server: &Server) -> Option<Failure> {
    let Some(report) = fields::child(reply, "writeConcernError") else {
        return (fields::number(reply, "ok") != Some(1)).then(|| of_report(reply, peer, server));
    };
    let mut failure = of_report(report, peer, server);
    failure.code = failure.is_timeout().then_some(WRITE_CONCERN_TIMEOUT);
    Some(failure)
}

/// `report` has the fields `code` and `errmsg`.
pub fn of_report(report: &RawDocument, peer: &Address, server: &Server) -> Failure {
    let code = fields::number(report, "code").unwrap_or(0);
    let message = fields::text(report, "errmsg").unwrap_or_default();
    let (kind, what) = meaning(code, message);
    // The message may go on to quote the whole command.
    let cause = String::from_iter(server.credentials.mask(message).chars().take(240));
    Failure {
        error: at(peer, kind, what).because(format!("{cause} (code {code})")),
        code: Some(code),
    }
}

fn meaning(code: i64, message: &str) -> (Kind, &'static str) {
    const DENIED: &str = "denies this user a right: locks need the role readWrite on the URL's database";
    match code {
        13 if message.contains("requires authentication") => {
            (Kind::Auth, "requires a login: write <user>:<password>@ before the host")
        }
        13 => (Kind::Auth, DENIED),
        ATLAS if message.contains("not allowed to do") => (Kind::Auth, DENIED),
        TIME_LIMIT => (Kind::Connect, "did not finish a command in time"),
        WRITE_CONCERN_TIMEOUT | 100 => (Kind::Connect, NO_MAJORITY),
        189 | NOT_PRIMARY | 11602 | 13435 | 13436 => (Kind::Connect, "is no longer the primary"),
        14031 => (Kind::Connect, "has no room on its disk"),
        // Shutdowns, overload, killed commands and cursors, and a mongos without its shard.
        6 | 7 | 24 | 43 | 63 | 89 | 91 | 112 | 133 | 134 | 150 | 175 | 187 | 202 | 237 | 246 | 262 | 365 | 384
        | 462 | 9001 | 11600 | 11601 | 13388 => (Kind::Connect, "is not available"),
        73 | 13297 => (Kind::Server, "refused the name of the database"),
        59 | 115 | 148 | 168 | 238 | 303 | 17276 | 40324 => {
            (Kind::Server, "is not supported: it lacks a feature of MongoDB 5.0")
        }
        _ => (Kind::Server, "refused a command"),
    }
}
