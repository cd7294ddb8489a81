//! The one error of the crate: what kind it is, what to tell the user, and what the server itself said.
//!
//! Errors are made fresh each time and are data. Messages name host and port, never a secret; whoever makes a message
//! out of foreign text (a server's own words, a URL) is responsible for that.

use std::fmt;

/// What went wrong, in the words a program can act upon. Every kind has one stable code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Kind {
    /// The URL or one of its options cannot be used.
    InvalidUrl,
    /// `open()` on a mutex that is open.
    AlreadyOpen,
    /// A call on a mutex that is not open.
    NotOpen,
    /// `release()` of what is not held.
    NotAcquired,
    /// The caller's own time limit ended the wait.
    Timeout,
    /// `close()` ended the call.
    Closed,
    /// The server cannot be reached or does not answer. The only kind that is worth another try.
    Connect,
    /// The server refuses the user, password, token or permission.
    Auth,
    /// The encrypted connection cannot be set up or trusted.
    Tls,
    /// The server answered, but not with what a lock needs.
    Server,
    /// A hold ended without `release()`.
    LockLost,
    /// No answer from the cluster's primary.
    Primary,
    /// The caller waits for itself.
    Deadlock,
}

impl Kind {
    /// The stable `code` that JavaScript sees.
    pub const fn code(self) -> &'static str {
        match self {
            Kind::InvalidUrl => "ERR_INVALID_URL",
            Kind::AlreadyOpen => "ERR_ALREADY_OPEN",
            Kind::NotOpen => "ERR_NOT_OPEN",
            Kind::NotAcquired => "ERR_NOT_ACQUIRED",
            Kind::Timeout => "ERR_TIMEOUT",
            Kind::Closed => "ERR_CLOSED",
            Kind::Connect => "ERR_CONNECT",
            Kind::Auth => "ERR_AUTH",
            Kind::Tls => "ERR_TLS",
            Kind::Server => "ERR_SERVER",
            Kind::LockLost => "ERR_LOCK_LOST",
            Kind::Primary => "ERR_PRIMARY",
            Kind::Deadlock => "ERR_DEADLOCK",
        }
    }
}

/// A case within a [`Kind`] that the package's own code acts upon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    /// Every connection that may hold a lock behind a transaction pooler is in use.
    PoolExhausted,
    /// The table of locks or marks does not exist, or the server hides it.
    TableMissing,
    /// The server's certificate has failed verification.
    CertificateRefused,
    /// The message of a loss shows the lock's id, which may be an encoded name.
    ShowsId,
    /// The server accepts no lock of this name.
    NameRefused,
    /// PostgreSQL or its pooler has no connection to spare for a login.
    ServerFull,
    /// The store has refused a write for lack of room, which the deletion of ended records may make. JavaScript starts a sweep.
    NoRoom,
    /// The server has too many requests, and has not acted on this one. It may be repeated after the pause.
    Throttled { pause_ms: u16 },
}

impl Condition {
    /// The `condition` that JavaScript sees.
    pub const fn name(self) -> &'static str {
        match self {
            Condition::PoolExhausted => "pool-exhausted",
            Condition::TableMissing => "table-missing",
            Condition::CertificateRefused => "certificate-refused",
            Condition::ShowsId => "shows-id",
            Condition::NameRefused => "name-refused",
            Condition::ServerFull => "server-full",
            Condition::NoRoom => "no-room",
            Condition::Throttled { .. } => "throttled",
        }
    }
}

/// What is wrong with a URL, for a caller that has built the URL from a client's settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UrlFault {
    /// The component or parameter whose value is invalid.
    pub part: Option<String>,
    /// Mentions neither the URL nor `part`.
    pub reason: String,
}

/// An error with a [`Kind`], a message for people and, where there is one, the foreign message that caused it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    pub kind: Kind,
    pub message: String,
    /// The server's (or the operating system's) own message, without secrets.
    pub cause: Option<String>,
    pub condition: Option<Condition>,
    /// The SQLSTATE of an error that PostgreSQL has reported.
    pub sql_state: Option<[u8; 5]>,
    pub url_fault: Option<Box<UrlFault>>,
}

impl Error {
    pub fn new(kind: Kind, message: impl Into<String>) -> Self {
        Self {
            kind,
            message: message.into(),
            cause: None,
            condition: None,
            sql_state: None,
            url_fault: None,
        }
    }

    /// Marks the error, so that no caller needs to read its message.
    #[must_use]
    pub fn with_condition(mut self, condition: Condition) -> Self {
        self.condition = Some(condition);
        self
    }

    /// Keeps the foreign message beside our own.
    #[must_use]
    pub fn because(mut self, cause: impl fmt::Display) -> Self {
        self.cause = Some(cause.to_string()).filter(|cause| !cause.is_empty());
        self
    }
}

/// The text of the innermost cause of `error`, which is the one that says something.
pub fn root(error: &dyn std::error::Error) -> String {
    match error.source() {
        Some(cause) => root(cause),
        None => error.to_string(),
    }
}

/// An error and what caused it, in one line.
pub fn chain(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

pub type Result<T, E = Error> = std::result::Result<T, E>;
