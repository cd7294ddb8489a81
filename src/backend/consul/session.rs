//! The sessions of one process at one server, and the key that fences it.
//!
//! There are three, made and renewed together, because Consul decides per session what happens to its keys when it ends, and one
//! answer does not suit all keys:
//!
//! * `own` locks the process's key, its places in queues and its readers' keys. They are deleted with it (behavior `delete`).
//! * `leads` locks the leader keys of exclusive holds. They stay behind unlocked (behavior `release`): a waiting 1.1.2 process rejects
//!   its `acquire()` when the leader key vanishes under its blocking query.
//! * `readers` locks the leader keys of shared holds. Every process that reads under it renews it too, so it outlives its own.
//!
//! **The lock delay.** Consul ends sessions before their time when their agent's node leaves the catalog, which happens within seconds to a server that
//! has failed. Their process may be cut off with that agent, and believes in its holds for up to one time to live. So that is the default lock delay of the
//! sessions that lock leader keys. Whoever knows that their process believes no more spares the others that delay, see [`free`].
//!
//! **The fence.** A request without an answer may still be on its way and take effect later, when nobody reckons with
//! it. Every transaction that could make a place or a hold therefore checks the index of the process's key. Where an
//! answer was missed, that key is written anew before anything else is decided: whatever is still on its way is
//! refused from then on.

use super::http::txn::{self, Op, Outcome};
use super::http::{Fault, Lane, Link};
use super::keys::{self, Record};
use crate::backend::{Identity, Info, LockRequest};
use crate::clock;
use crate::core::mode::Mode;
use crate::core::time::Moment;
use crate::error::{Error, Kind, Result};
use crate::options::RemoteOptions;
use futures_util::future::try_join_all;
use reqwest::{Method, StatusCode};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;
use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::rc::Rc;
use std::time::Duration;

/// The longest lock delay that Consul accepts.
const LONGEST_DELAY: Duration = Duration::from_secs(60);

/// How long a holder has to hear of its loss and stop its work.
const NOTICE: Duration = Duration::from_millis(500);

/// The sessions of a process, alive until the server or [`Sessions::ended`] says otherwise.
#[derive(Debug)]
pub struct Sessions {
    pub own: String,
    pub leads: String,
    pub readers: String,
    /// Whether a record has named `readers`: from then on it may lock a leader key without this process knowing.
    is_shared: Cell<bool>,
    /// The process's key, and the index it was last written at.
    pub key: String,
    fence: Cell<u64>,
    pub ttl: Duration,
    /// When the last renewal of all was sent that is proven.
    pub renewed_at: Cell<Moment>,
    /// The cluster's leader when that was proven.
    pub leader: RefCell<String>,
    pub ended: Cell<bool>,
}

impl Sessions {
    /// Makes the sessions and the process's key.
    pub async fn make(link: &Rc<Link>, identity: &Identity, options: &RemoteOptions) -> Result<Rc<Self>> {
        let leader = link.leader(Lane::Call).await?;
        let sent = clock::now();
        let own = create(link, identity, options, "delete").await?;
        let mut sessions = Self {
            key: keys::process(&own),
            own,
            leads: String::new(),
            readers: String::new(),
            is_shared: Cell::new(false),
            fence: Cell::new(0),
            ttl: options.ttl,
            renewed_at: Cell::new(sent),
            leader: RefCell::new(leader),
            ended: Cell::new(false),
        };
        let made = async {
            sessions.leads = create(link, identity, options, "release").await?;
            sessions.readers = create(link, identity, options, "release").await?;
            sessions.write_fence(link, identity).await
        };
        match made.await {
            Ok(true) => Ok(Rc::new(sessions)),
            other => {
                sessions.destroy(link).await;
                Err(other.map_or_else(Error::from, |_| link.closed().into()))
            }
        }
    }

    /// Those that tell what is of this process, see [`super::view::View::role`].
    pub fn names(&self) -> [&str; 2] {
        [&self.own, &self.leads]
    }

    /// The check that every transaction which makes something begins with.
    pub fn fence(&self) -> Op {
        Op::CheckIndex(self.key.clone(), self.fence.get())
    }

    /// Where to read the process's key, and a ping beside it.
    pub fn path(&self) -> String {
        format!("{}&recurse", keys::path(&self.key))
    }

    /// The session that locks the leader key for a hold of this mode.
    pub fn locking(&self, mode: Mode) -> &str {
        match mode {
            Mode::Exclusive => &self.leads,
            Mode::Shared => {
                self.is_shared.set(true);
                &self.readers
            }
        }
    }

    pub fn ttl_ms(&self) -> u64 {
        u64::try_from(self.ttl.as_millis()).unwrap_or(u64::MAX)
    }

    /// What the server is told of an ask of this process.
    pub fn record(&self, ask: &LockRequest, identity: &Identity) -> Record {
        Record {
            owner: ask.owner.0.to_string(),
            session: Some(self.locking(ask.mode).to_owned()),
            ttl: Some(self.ttl_ms()),
            leads: Some(self.leads.clone()),
            process: self.key.clone(),
            info: Info::of(ask, identity),
            unbroken: None,
            first: false,
        }
    }

    /// Ends them, but for that of the readers if others may read under it. They are not renewed any more, and end by themselves if this fails.
    pub async fn destroy(&self, link: &Rc<Link>) {
        for session in [&self.leads, &self.own] {
            if !session.is_empty() {
                let _ = insist(link, || destroy(link, session)).await;
            }
        }
        if !self.readers.is_empty() && !self.may_have_readers(link).await {
            let _ = insist(link, || destroy(link, &self.readers)).await;
        }
    }

    /// Whether `readers` may lock a leader key, now or later. Only the server knows, because others hand locks to that session. They cannot once
    /// `own` has ended, which the absence of the process's key shows.
    async fn may_have_readers(&self, link: &Rc<Link>) -> bool {
        if !self.is_shared.get() {
            return false;
        }
        let look = [Op::CheckAbsent(self.key.clone()), Op::Tree(keys::ALL.to_owned())];
        match insist(link, || link.txn(Lane::Call, &look)).await {
            Ok(Outcome::Done(pairs)) => pairs.iter().any(|pair| pair.session() == Some(self.readers.as_str())),
            _ => true,
        }
    }

    /// Makes every request that is still on its way ineffective. `false` if the session has ended.
    pub async fn write_fence(&self, link: &Rc<Link>, identity: &Identity) -> Result<bool, Fault> {
        let value = json!({
            "host": identity.host,
            "pid": identity.pid,
            "leads": self.leads,
            // Without this field, a format 1 waiter declares the process dead after the waiter's own time to live.
            "ttl": self.ttl_ms(),
            // Consul does not count a write that changes nothing.
            "fence": self.fence.get() + 1,
        });
        let value = value.to_string();
        let op = Op::Lock(self.key.clone(), self.own.clone(), value.into_bytes());
        let Outcome::Done(pairs) = link.txn(Lane::Call, &[op]).await? else {
            return Ok(false);
        };
        self.fence.set(self.fence.get().max(txn::written_at(&pairs)));
        Ok(true)
    }

    /// After a transaction was refused at its fence: reads what the fence is now. `false` if the process's key is gone, and
    /// with it the session.
    pub async fn read_fence(&self, link: &Rc<Link>) -> Result<bool> {
        let pairs = link.read(Lane::Call, &self.path()).await?;
        match pairs.first() {
            Some(pair) if pair.session() == Some(self.own.as_str()) => {
                self.fence.set(self.fence.get().max(pair.modify_index));
                Ok(true)
            }
            _ => Ok(false),
        }
    }
}

/// The session that locks the leader keys of the process whose key this is.
pub fn leads_of(process: &txn::Pair) -> Option<String> {
    let value: serde_json::Value = serde_json::from_slice(&process.value()).ok()?;
    value["leads"].as_str().map(str::to_owned)
}

/// Repeats a request once if it fails early, as on a connection that was just cut, or at one address of several. For what nobody else asks again.
pub async fn insist<T, F: Future<Output = Result<T, Fault>>>(
    link: &Rc<Link>,
    request: impl Fn() -> F,
) -> Result<T, Fault> {
    let begun = clock::now();
    match request().await {
        Err(_) if clock::now().since(begun) < link.patience / 2 => request().await,
        answer => answer,
    }
}

/// What Consul says of a session that it has made or renewed.
#[derive(Deserialize)]
struct Named {
    #[serde(rename = "ID")]
    id: String,
}

/// That of the sessions which lock leader keys.
pub fn lock_delay(options: &RemoteOptions) -> Duration {
    options.lock_delay.unwrap_or(options.ttl.min(LONGEST_DELAY))
}

/// Makes a session. `behavior` is what becomes of its keys when it ends: `delete` or `release`.
async fn create(
    link: &Rc<Link>,
    identity: &Identity,
    options: &RemoteOptions,
    behavior: &str,
) -> Result<String, Fault> {
    // The delay is for leader keys. A place that went with its session must not keep its owner from taking another.
    let lock_delay = match behavior {
        "delete" => Duration::ZERO,
        _ => lock_delay(options),
    };
    let body = json!({
        "Name": format!("ipc-mutex {} {}", identity.host, identity.pid),
        "TTL": format!("{}ms", options.ttl.as_millis()),
        "LockDelay": format!("{}ms", lock_delay.as_millis()),
        "Behavior": behavior,
        // The process's own renewals show that it lives; the health of the agent it talks to does not matter.
        "NodeChecks": [],
    });
    let body = body.to_string().into_bytes();
    let reply = link
        .request(Lane::Call, Method::PUT, "/v1/session/create", body)
        .await?;
    let created: Named = serde_json::from_slice(&reply.body).map_err(|error| link.peer.nonsense(error))?;
    Ok(created.id)
}

/// Where to look for a session.
pub fn path(session: &str) -> String {
    format!("/v1/session/info/{session}?")
}

/// Renews a session; `false` if the server does not have it any more. The answer of a server that is not the leader any more, and
/// does not know it, is no different: see [`super::renewal`].
pub async fn renew(link: &Rc<Link>, lane: Lane, session: &str) -> Result<bool, Fault> {
    let renewal = format!("/v1/session/renew/{session}");
    let reply = link.request(lane, Method::PUT, &renewal, Vec::new()).await?;
    if reply.status != StatusCode::NOT_FOUND {
        // A page of something else may name the session too: it is in the path.
        return match serde_json::from_slice::<[Named; 1]>(&reply.body) {
            Ok([renewed]) if renewed.id == session => Ok(true),
            _ => Err(link.peer.nonsense("not the reply to a renewal")),
        };
    }
    // A leader that was only just elected says so of what it does not know yet.
    let path = format!("{}consistent", path(session));
    let reply = link.request(lane, Method::GET, &path, Vec::new()).await?;
    let found: Vec<IgnoredAny> = serde_json::from_slice(&reply.body).map_err(|error| link.peer.nonsense(error))?;
    if found.is_empty() {
        return Ok(false);
    }
    let peer = &link.peer.name;
    let message = format!("Consul at {peer} did not renew a session that it has (a new leader, or a proxy?)");
    Err(Fault::without_effect(Kind::Connect, message))
}

/// Ends a session, whoever made it.
pub async fn destroy(link: &Rc<Link>, session: &str) -> Result<(), Fault> {
    let path = format!("/v1/session/destroy/{session}");
    let reply = link.request(Lane::Call, Method::PUT, &path, Vec::new()).await?;
    match reply.body.starts_with(b"true") {
        true => Ok(()),
        false => Err(link.peer.nonsense("not the reply to the end of a session")),
    }
}

/// Ends a session in whose holds nobody believes for longer than `belief` from now. Unless the user has chosen a `lock_delay`, it unlocks the session's leader keys first, so
/// that none begins.
pub async fn free(link: &Rc<Link>, session: &str, belief: Duration, lock_delay: Option<Duration>) -> Result<(), Fault> {
    if lock_delay.is_some() {
        return destroy(link, session).await;
    }
    clock::sleep(belief + NOTICE).await;
    let pairs = link.read(Lane::Call, &keys::path(keys::ALL)).await?;
    let locked = pairs.into_iter().filter(|pair| pair.session() == Some(session));
    // It is refused if somebody else was quicker.
    let unlock =
        |pair: txn::Pair| link.txn_with_others(Lane::Call, vec![Op::Unlock(pair.key, session.to_owned(), Vec::new())]);
    try_join_all(locked.map(unlock)).await?;
    destroy(link, session).await
}

/// The names of all sessions at the server, or `None` if it does not say.
pub async fn names(link: &Rc<Link>) -> Option<HashSet<String>> {
    #[derive(Deserialize)]
    struct Session {
        #[serde(rename = "Name", default)]
        name: String,
    }
    let reply = link
        .request(Lane::Call, Method::GET, "/v1/session/list", Vec::new())
        .await
        .ok()?;
    let sessions: Vec<Session> = serde_json::from_slice(&reply.body).ok()?;
    Some(sessions.into_iter().map(|session| session.name).collect())
}
