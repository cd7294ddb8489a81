//! What went wrong with a request, in our own words, without the token.
//!
//! A leader that was just elected may not know its ACL tokens yet. For that fraction of a second, new calls fail with `ERR_AUTH`, while holds and
//! waiting calls continue.

use super::reply::Reply;
use ipc_mutex_backend::net::bounded::LONGEST;
use ipc_mutex_backend::net::http::Failure;
use ipc_mutex_backend::net::tls;
use ipc_mutex_backend::secret::Secret;
use ipc_mutex_core::error::{Condition, Error, Kind, root};
use reqwest::StatusCode;
use std::cell::{Cell, RefCell};
use std::fmt::Display;
use std::rc::Rc;
use std::time::Duration;

/// A failed request, and whether the server may have carried it out all the same.
#[derive(Debug, Clone)]
pub struct Fault {
    pub error: Error,
    pub unanswered: bool,
    /// The operations of a transaction that the token may not do.
    pub denied: Vec<usize>,
    /// The agent is at its limit of connections, and has refused the one that carried the request.
    pub is_agent_full: bool,
}

impl From<Fault> for Error {
    fn from(fault: Fault) -> Self {
        fault.error
    }
}

impl Fault {
    /// The server has certainly not carried it out.
    pub fn without_effect(kind: Kind, message: impl Into<String>) -> Self {
        Self {
            error: Error::new(kind, message),
            unanswered: false,
            denied: Vec::new(),
            is_agent_full: false,
        }
    }

    /// The server may have carried it out.
    pub fn unanswered(error: Error) -> Self {
        Self {
            error,
            unanswered: true,
            denied: Vec::new(),
            is_agent_full: false,
        }
    }

    fn because(self, cause: impl Display) -> Self {
        Self {
            error: self.error.because(cause),
            ..self
        }
    }
}

/// Why no Consul can have given this answer, although it has a status of one.
pub fn foreign(reply: &Reply) -> Option<&'static str> {
    match reply.status {
        _ if reply.body.len() > LONGEST => Some("an answer without end"),
        // Consul tells the index also where there is no key, and names a session that it does not have.
        StatusCode::NOT_FOUND if reply.index == 0 && !reply.body.starts_with(b"Session id") => {
            Some("404 without an index")
        }
        StatusCode::OK if reply.body.first().is_some_and(|first| !b"[{\"tfn".contains(first)) => Some("not JSON"),
        _ => None,
    }
}

fn says(reply: &Reply, words: &str) -> bool {
    reply.body.windows(words.len()).any(|part| part == words.as_bytes())
}

fn is_agent_full(reply: &Reply) -> bool {
    reply.status == StatusCode::TOO_MANY_REQUESTS && says(reply, "concurrent connections")
}

/// Whether a rate limit has stopped the request before it had any effect.
pub fn is_rate_limited(reply: &Reply) -> bool {
    match reply.status {
        // The refusal of a connection has the same status, and its text ends with "please rate limit your calls".
        _ if is_agent_full(reply) => false,
        // Consul sends no text up to version 1.14.
        StatusCode::TOO_MANY_REQUESTS => reply.body.is_empty() || says(reply, "rate limit"),
        // The leader's limit on writes (`limits.request_limits`).
        StatusCode::SERVICE_UNAVAILABLE => says(reply, "rate limit exceeded"),
        _ => false,
    }
}

/// Whether the agent's validation of keys has stopped the request: a read with status 500, or a transaction with 400.
fn is_key_refused(reply: &Reply) -> bool {
    matches!(
        reply.status,
        StatusCode::INTERNAL_SERVER_ERROR | StatusCode::BAD_REQUEST
    ) && says(reply, "invalid key name")
}

/// Why a request with this status can never succeed, whether Consul or a proxy has answered.
fn final_refusal(status: StatusCode) -> Option<&'static str> {
    match status {
        StatusCode::PAYLOAD_TOO_LARGE | StatusCode::URI_TOO_LONG | StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE => {
            Some("too large: shorten the lock's name or label")
        }
        StatusCode::BAD_REQUEST => Some("invalid"),
        _ => None,
    }
}

/// Whether the answer is that of an agent which works, so that another address would give the same.
pub fn is_of_use(reply: &Reply) -> bool {
    let says = |words| says(reply, words);
    match reply.status {
        StatusCode::OK | StatusCode::NOT_FOUND | StatusCode::CONFLICT => foreign(reply).is_none(),
        StatusCode::FORBIDDEN => says("ACL") || says("Permission denied"),
        StatusCode::TOO_MANY_REQUESTS => is_rate_limited(reply) || is_agent_full(reply),
        StatusCode::PAYLOAD_TOO_LARGE => true,
        _ => is_rate_limited(reply) || is_key_refused(reply),
    }
}

/// Whom we talk to, and with which token.
pub struct Peer {
    /// `host:port`.
    pub name: String,
    /// The token, or that there is none; unknown before the first request.
    pub token: Rc<RefCell<Option<Option<Secret>>>>,
    /// It has answered as Consul does. From then on, whatever else answers in its place stands between us for a while.
    pub is_consul: Cell<bool>,
}

impl Peer {
    /// What a status says that is no answer to the request.
    pub fn refusal(&self, reply: &Reply, token: Option<&Secret>) -> Fault {
        let (status, text) = (reply.status, String::from_utf8_lossy(&reply.body));
        // That of the request, which may have been replaced since.
        let text = token.map_or_else(|| text.to_string(), |token| token.mask(&text));
        // A token must not be cut before it is masked.
        let text: String = text.chars().take(500).collect();
        let (peer, code) = (&self.name, status.as_u16());
        let (kind, message) = match status {
            StatusCode::FORBIDDEN | StatusCode::UNAUTHORIZED => return self.denied(&text),
            StatusCode::BAD_REQUEST if text.contains("HTTP request to an HTTPS server") => {
                let message = format!("the server at {peer} speaks TLS only (see option `tls`)");
                (Kind::Tls, message)
            }
            StatusCode::INTERNAL_SERVER_ERROR if text.contains("Invalid Session TTL") => {
                (Kind::Server, format!("Consul at {peer} does not accept the ttl"))
            }
            _ if is_key_refused(reply) => return self.refused_name(&text),
            _ if status == StatusCode::TOO_MANY_REQUESTS || is_rate_limited(reply) => {
                let what = if text.contains("connections") {
                    "connections"
                } else {
                    "requests"
                };
                let message = format!("Consul at {peer} has too many {what} from here (status {code})");
                (Kind::Connect, message)
            }
            _ => match (final_refusal(status), self.is_consul.get()) {
                (Some(why), true) => (
                    Kind::Server,
                    format!("Consul at {peer} refused the request (status {code}) as {why}"),
                ),
                (_, false) if !status.is_server_error() => {
                    (Kind::Server, format!("unexpected answer from {peer} (status {code})"))
                }
                _ => {
                    let message = format!("Consul at {peer} is not available (status {code})");
                    return Fault::unanswered(Error::new(Kind::Connect, message).because(text));
                }
            },
        };
        Fault {
            is_agent_full: is_agent_full(reply),
            ..Fault::without_effect(kind, message).because(text)
        }
    }

    fn refused_name(&self, text: &str) -> Fault {
        // Only version 1.21.5 demands a format. It also refuses the `%` in our keys of semaphores and records, so no other name would help.
        let what = match text.contains("format") {
            true => "refuses the key, as only version 1.21.5 does: upgrade Consul",
            false => "refuses the lock's name: choose one without a space or \"..\"",
        };
        let message = format!("Consul at {} {what}", self.name);
        let mut fault = Fault::without_effect(Kind::Server, message).because(text);
        fault.error.condition = Some(Condition::NameRefused);
        fault
    }

    pub fn denied(&self, text: &str) -> Fault {
        let peer = &self.name;
        let message = if text.contains("ACL not found") {
            format!("Consul at {peer} does not know the token")
        } else {
            let who = match *self.token.borrow() {
                Some(Some(_)) => "the token",
                _ => "the anonymous token",
            };
            format!(
                "Consul at {peer} denies access: {who} needs key_prefix \"IPC-Mutex-RPM/\" and session_prefix \"\", policy write"
            )
        };
        Fault::without_effect(Kind::Auth, message).because(self.masked(text))
    }

    /// For an answer that no Consul server would give, such as a load balancer's page.
    pub fn nonsense(&self, why: impl Display) -> Fault {
        let peer = &self.name;
        let error = if self.is_consul.get() {
            let message = format!("the answer from {peer} is not from Consul (a proxy or load balancer?)");
            Error::new(Kind::Connect, message)
        } else {
            Error::new(Kind::Server, format!("the server at {peer} is not Consul"))
        };
        Fault::unanswered(error.because(self.masked(&why.to_string())))
    }

    pub fn silence(&self, limit: Duration) -> Fault {
        let message = format!("Consul at {} did not answer in {limit:?}", self.name);
        Fault::unanswered(Error::new(Kind::Connect, message))
    }

    /// What the HTTP client says.
    pub fn failure(&self, error: Failure, limit: Duration) -> Fault {
        let peer = &self.name;
        if let Some(described) = tls::describe(&error, peer) {
            // Files and handshake come before the request.
            return Fault {
                unanswered: !error.is_connect(),
                ..Fault::unanswered(described)
            };
        }
        let cause = root(&error);
        // The HTTP client's words for an answer it cannot read, and for one that comes before the request.
        let foreign = ["invalid HTTP", "unexpected message"];
        let (kind, message) = if !self.is_consul.get() && foreign.iter().any(|words| cause.contains(words)) {
            (Kind::Server, format!("the server at {peer} does not speak HTTP"))
        } else if error.is_connect() {
            (Kind::Connect, format!("Consul at {peer} cannot be reached"))
        } else if error.is_timeout() {
            (Kind::Connect, self.silence(limit).error.message)
        } else {
            (Kind::Connect, format!("the connection to Consul at {peer} failed"))
        };
        Fault {
            // Whoever waited for a connection in vain need not wait for another.
            unanswered: !error.is_connect() || error.is_timeout(),
            error: Error::new(kind, message).because(self.masked(&cause)),
            denied: Vec::new(),
            is_agent_full: false,
        }
    }

    fn masked(&self, text: &str) -> String {
        match &*self.token.borrow() {
            Some(Some(token)) => token.mask(text),
            _ => text.to_owned(),
        }
    }
}
