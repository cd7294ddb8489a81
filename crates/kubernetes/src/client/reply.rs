//! What the API server answers, and what its refusals mean.

use super::Verb;
use crate::config::{Config, Login};
use ipc_mutex_backend::net::bounded::LONGEST;
use ipc_mutex_backend::net::http::Failure;
use ipc_mutex_core::error::{Condition, Error, Kind};
use reqwest::Response;
use serde_json::Value;
use std::time::{SystemTime, UNIX_EPOCH};

pub struct Reply {
    pub status: u16,
    /// A string, if the body is not JSON.
    pub body: Value,
    /// The header `Date` in milliseconds since 1970, or 0.
    pub now: u64,
}

impl Reply {
    pub async fn read(mut response: Response) -> Result<Self, Failure> {
        let mut bytes = Vec::new();
        while bytes.len() <= LONGEST
            && let Some(part) = response.chunk().await?
        {
            bytes.extend_from_slice(&part);
        }
        let date = response
            .headers()
            .get("date")
            .and_then(|date| httpdate::parse_http_date(date.to_str().ok()?).ok());
        Ok(Self {
            status: response.status().as_u16(),
            body: serde_json::from_slice(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into()),
            now: date.map_or(0, milliseconds),
        })
    }

    /// Whether this is a regular answer of the API server to `verb`: success, a missing Lease or a conflict.
    /// The body is checked too, because a 404 from a proxy would otherwise look like a missing Lease, which means a free lock.
    pub fn answers(&self, verb: Verb) -> bool {
        let kind = &self.body["kind"];
        self.now > 0
            && match (verb, self.status) {
                (Verb::List, 200) => kind == "LeaseList",
                (Verb::Get | Verb::Update, 200) | (Verb::Create, 201) => kind == "Lease",
                (Verb::Delete, 200) => kind == "Status" || kind == "Lease",
                (Verb::Get | Verb::Update | Verb::Delete, 404) => self.body["details"]["kind"] == "leases",
                (Verb::Create | Verb::Update | Verb::Delete, 409) => kind == "Status",
                _ => false,
            }
    }

    /// Whether this reply to `/readyz` shows that the server is not ready. The built-in Roles let everybody read that path, so the API server's own 403
    /// ("cannot get path") means that it has not loaded them yet. A 403 with another text may come from a proxy, and proves nothing.
    pub fn is_not_ready(&self) -> bool {
        match self.status {
            403 => self.text().contains("cannot get path"),
            status => status >= 500,
        }
    }

    fn text(&self) -> &str {
        self.body["message"].as_str().or(self.body.as_str()).unwrap_or_default()
    }

    /// The error for a reply that [`Self::answers`] rejects. If the reply does not look like an API server's, `has_answered` decides the kind of error:
    /// after the API server has answered at this address once, such a reply counts as an outage rather than as a wrong address.
    pub fn refusal(&self, verb: Verb, config: &Config, login: &Login, has_answered: bool) -> Error {
        let (status, verb, namespace) = (self.status, verb.name(), &config.namespace);
        let text = self.text();
        let (kind, what) = match status {
            401 if login.token.is_none() && login.certificates.crt.is_none() => {
                (Kind::Auth, "needs a token or a client certificate".to_owned())
            }
            401 => (
                Kind::Auth,
                "does not accept the token or the client certificate".to_owned(),
            ),
            // Quotas and admission rules also answer 403. The word "cannot" tells a denial by RBAC from those.
            403 if text.contains(" cannot ") || self.body["kind"] != "Status" => (
                Kind::Auth,
                format!("denies the verb \"{verb}\" on leases in namespace \"{namespace}\": add it to the Role"),
            ),
            404 if self.body["details"]["kind"] == "namespaces" => {
                (Kind::Server, format!("has no namespace \"{namespace}\""))
            }
            400 if text.contains("HTTPS server") => (Kind::Tls, "speaks TLS only".to_owned()),
            408 | 410 | 500.. => (Kind::Connect, format!("is not available (status {status})")),
            400.. if self.body["kind"] == "Status" => {
                (Kind::Server, format!("refuses to {verb} a Lease (status {status})"))
            }
            _ => (
                if has_answered { Kind::Connect } else { Kind::Server },
                format!("does not answer like an API server (status {status})"),
            ),
        };
        let text = login
            .token
            .as_ref()
            .map_or_else(|| text.to_owned(), |token| token.mask(text));
        let cause = String::from_iter(text.chars().take(500));
        Error {
            condition: self.exceeds_quota().then_some(Condition::NoRoom),
            ..config.error(kind, &what).because(cause)
        }
    }

    /// Whether a `ResourceQuota` has refused the request. Its reason is `Forbidden`, like that of any admission rule, so only the message tells.
    fn exceeds_quota(&self) -> bool {
        self.status == 403 && self.text().contains("exceeded quota")
    }
}

pub fn milliseconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}
