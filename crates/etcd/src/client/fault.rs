//! What etcd and the connection to it say when something fails, sorted by what may be done about it.
//!
//! Three questions have three answers: whether another address, connection or token is worth a try ([`Fault::Unusable`],
//! [`Fault::OldToken`], answered in the module `link`); whether an acquire may wait on (the conversion to [`AcquireError`]); and whether
//! clearing away may stop, to which no fault says yes.

use ipc_mutex_backend::AcquireError;
use ipc_mutex_backend::net::tls;
use ipc_mutex_backend::options::Credentials;
use ipc_mutex_core::error::{Error, Kind, chain, root};
use std::error::Error as StdError;
use std::time::Duration;
use tonic::{Code, Status};

/// A failed exchange.
#[derive(Debug, Clone)]
pub enum Fault {
    /// The lease that the message carried does not exist (any more).
    LeaseGone,
    /// A lease of this number exists already: an earlier message of ours arrived after all.
    LeaseExists,
    /// The user may not do this to these keys; everything else about the exchange is fine.
    Forbidden(Error),
    /// The server takes nothing new, only what deletes.
    Full(Error),
    /// The server, or this client, does not take so much in one message.
    TooMuch(Error),
    /// Users, roles or the server have changed since the token was given; a new one will do.
    OldToken(Error),
    /// Nobody answers there, or somebody who is not an etcd that can be trusted: another address or a later time may do.
    Unusable(Error),
    /// The server's last word.
    Refused(Error),
}

impl From<Fault> for Error {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Forbidden(error)
            | Fault::Full(error)
            | Fault::TooMuch(error)
            | Fault::OldToken(error)
            | Fault::Unusable(error)
            | Fault::Refused(error) => error,
            Fault::LeaseGone => Error::new(Kind::LockLost, "the etcd lease of this process has ended"),
            Fault::LeaseExists => Error::new(Kind::Server, "etcd has another lease of the same number"),
        }
    }
}

impl From<Fault> for AcquireError {
    fn from(fault: Fault) -> Self {
        match fault {
            // A certificate that nobody trusts is not waited for.
            Fault::Unusable(error) | Fault::OldToken(error) if error.kind != Kind::Tls => {
                AcquireError::Unavailable(error)
            }
            other => AcquireError::Fatal(other.into()),
        }
    }
}

/// Sorts out what `peer` (`host:port`) or the way to it said, which is told without the password.
pub fn sort(error: &etcd_client::Error, peer: &str, credentials: &Credentials) -> Fault {
    let status = match error {
        etcd_client::Error::GRpcStatus(status) => status,
        etcd_client::Error::TransportError(transport) => {
            return Fault::Unusable(tls::describe(transport, peer).unwrap_or_else(|| away(peer, root(transport))));
        }
        // A stream that ended before its first message, a channel of ours that closed: the connection is gone.
        other => return unreachable(peer, other),
    };
    if let Some(error) = tls::describe(status, peer) {
        return Fault::Unusable(error);
    }
    let reason = || credentials.mask(&reason(status));
    if is_foreign(status) {
        let foreign = format!("the server at {peer} is not etcd");
        return Fault::Unusable(Error::new(Kind::Server, foreign).because(reason()));
    }
    let says = |words: &str| status.message().contains(words);
    let text = &*credentials.mask(status.message());
    let error = |kind, message: String| Error::new(kind, message).because(text);
    match status.code() {
        Code::NotFound if says("lease not found") => Fault::LeaseGone,
        Code::FailedPrecondition if says("lease already exists") => Fault::LeaseExists,
        // A connection of the time when the server let everybody in has no token.
        _ if says("revision of auth store is old")
            || says("invalid auth token")
            || says("user name is empty") && credentials.user.is_some() =>
        {
            let message = format!("etcd at {peer} accepts no token of this user while users or roles change");
            Fault::OldToken(error(Kind::Connect, message))
        }
        Code::PermissionDenied => {
            // No prefix is named: the general one would give a user that is confined to some names the locks of all others.
            let advice = "docs/consul-etcd.md in the package ipc-mutex lists the key prefixes for each call";
            let message = format!("etcd at {peer}: the user has no permission on the lock's keys: {advice}");
            Fault::Forbidden(error(Kind::Auth, message))
        }
        Code::Unauthenticated => refused(peer, text),
        // For a user that has no password, the code is Unknown.
        _ if says("authentication failed") || says("user name is empty") => refused(peer, text),
        // A learner, or a node that is not ready, says so by this code from version 3.6 on.
        Code::FailedPrecondition => unreachable(peer, text),
        Code::ResourceExhausted if says("database space exceeded") => {
            let message = format!("etcd at {peer} is full (its database quota is used up)");
            Fault::Full(error(Kind::Server, message))
        }
        Code::InvalidArgument if says("too many operations") || says("request is too large") => too_much(peer, text),
        Code::ResourceExhausted if says("message larger than max") => too_much(peer, text),
        // What the gRPC library says of an answer.
        Code::OutOfRange if says("message length too large") => too_much(peer, text),
        // Version 3.4 has no code for that.
        _ if says("too many requests") => unreachable(peer, text),
        Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Aborted => unreachable(peer, reason()),
        Code::Unknown | Code::Internal if is_passing(text) || !text.starts_with("etcdserver:") => {
            unreachable(peer, reason())
        }
        _ => Fault::Refused(error(Kind::Server, format!("etcd at {peer} refused: {text}"))),
    }
}

/// Whether a server refuses a login because it needs none.
pub fn lets_all_in(error: &etcd_client::Error) -> bool {
    matches!(error, etcd_client::Error::GRpcStatus(status) if status.message().contains("authentication is not enabled"))
}

/// What a node that stops, or hands its leadership to another, says without sorting it out itself.
fn is_passing(text: &str) -> bool {
    text.starts_with("raft") || text.starts_with("context ")
}

/// Nothing came back in time.
pub fn silent(peer: &str, within: Duration) -> Fault {
    let message = format!("etcd at {peer} did not answer in {within:.1?}");
    Fault::Unusable(Error::new(Kind::Connect, message))
}

/// Nobody can be reached there, or the connection does not hold.
pub fn unreachable(peer: &str, cause: impl std::fmt::Display) -> Fault {
    Fault::Unusable(away(peer, cause))
}

fn away(peer: &str, cause: impl std::fmt::Display) -> Error {
    Error::new(Kind::Connect, format!("etcd at {peer} cannot be reached")).because(cause)
}

fn too_much(peer: &str, cause: &str) -> Fault {
    Fault::TooMuch(Error::new(Kind::Server, format!("etcd at {peer} refused: {cause}")))
}

fn refused(peer: &str, cause: &str) -> Fault {
    Fault::Refused(Error::new(Kind::Auth, format!("etcd at {peer} refused the user or password")).because(cause))
}

/// Whether the other side answered something that is not HTTP/2 with gRPC in it. The HTTP/2 library keeps its own kinds
/// to itself, hence the words.
fn is_foreign(status: &Status) -> bool {
    if matches!(status.code(), Code::Unimplemented) {
        return true;
    }
    let words = status.message().to_owned() + &status.source().map_or_else(String::new, chain);
    [
        "frame with invalid size",
        "protocol error",
        "PROTOCOL_ERROR",
        "FRAME_SIZE",
        "invalid compression flag",
        "HTTP status",
    ]
    .iter()
    .any(|sign| words.contains(sign))
}

fn reason(status: &Status) -> String {
    match status.source() {
        Some(source) => root(source),
        None => status.message().to_owned(),
    }
}

/// What `read` finds in an answer; `None` if it is of a kind that etcd-client does not know, at which it panics. No etcd says that, but a confused
/// server or something between us and it may, and the calls of this process must not wait for ever then.
pub fn sensible<T>(read: impl FnOnce() -> T) -> Option<T> {
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(read)).ok()
}
