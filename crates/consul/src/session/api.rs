//! The calls of Consul's session API.

use crate::client::fault::Fault;
use crate::client::kv;
use crate::client::link::Link;
use crate::client::route::Priority;
use crate::client::txn::{self, Op, Outcome};
use crate::options::Options;
use futures_util::future::try_join_all;
use ipc_mutex_backend::Identity;
use ipc_mutex_backend::options::RemoteOptions;
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Kind, Result};
use reqwest::{Method, StatusCode};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;
use std::collections::{BTreeSet, HashSet};
use std::rc::Rc;
use std::time::Duration;

/// The longest lock delay that Consul accepts.
const LONGEST_DELAY: Duration = Duration::from_secs(60);
/// How long a holder has to hear of its loss and stop its work.
const NOTICE: Duration = Duration::from_millis(500);
/// Repeats a request once if it fails early, as on a connection that was just cut, or at one address of several. For what nobody else asks again.
pub async fn insist<T, F: Future<Output = Result<T, Fault>>>(
    link: &Rc<Link>,
    request: impl Fn() -> F,
) -> Result<T, Fault> {
    let begun = clock::now();
    match request().await {
        Err(_) if clock::now().since(begun) < link.timeout / 2 => request().await,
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
    Options::of(options)
        .lock_delay
        .unwrap_or(options.ttl.min(LONGEST_DELAY))
}

/// Makes a session. `behavior` is what becomes of its keys when it ends: `delete` or `release`.
pub async fn create(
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
        .request(Priority::Call, Method::PUT, "/v1/session/create", body)
        .await?;
    let created: Named = serde_json::from_slice(&reply.body).map_err(|error| link.peer.nonsense(error))?;
    Ok(created.id)
}

/// Where to look for a session.
pub fn path(session: &str) -> String {
    format!("/v1/session/info/{session}?")
}

/// Renews a session; `false` if the server does not have it any more. The answer of a server that is not the leader any more, and
/// does not know it, is no different: see [`super::manager`].
pub async fn renew(link: &Rc<Link>, priority: Priority, session: &str) -> Result<bool, Fault> {
    let renewal = format!("/v1/session/renew/{session}");
    let reply = link.request(priority, Method::PUT, &renewal, Vec::new()).await?;
    if reply.status != StatusCode::NOT_FOUND {
        // A page of something else may name the session too: it is in the path.
        return match serde_json::from_slice::<[Named; 1]>(&reply.body) {
            Ok([renewed]) if renewed.id == session => Ok(true),
            _ => Err(link.peer.nonsense("not the reply to a renewal")),
        };
    }
    // A leader that was only just elected says so of what it does not know yet.
    let path = format!("{}consistent", path(session));
    let reply = link.request(priority, Method::GET, &path, Vec::new()).await?;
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
    let reply = link.request(Priority::Call, Method::PUT, &path, Vec::new()).await?;
    match reply.body.starts_with(b"true") {
        true => Ok(()),
        false => Err(link.peer.nonsense("not the reply to the end of a session")),
    }
}

/// Ends a session in whose holds nobody believes any more. Unless the user has chosen a `lock_delay`, it unlocks the session's leader keys first, so
/// that none begins.
pub async fn free(link: &Rc<Link>, session: &str, lock_delay: Option<Duration>) -> Result<(), Fault> {
    if lock_delay.is_some() {
        return destroy(link, session).await;
    }
    clock::sleep(NOTICE).await;
    let pairs = read_without_reservations(link).await?;
    let locked = pairs.into_iter().filter(|pair| pair.session() == Some(session));
    // It is refused if somebody else was quicker.
    let unlock = |pair: txn::Pair| {
        link.txn_with_others(
            Priority::Call,
            vec![Op::Unlock(pair.key, session.to_owned(), Vec::new())],
        )
    };
    try_join_all(locked.map(unlock)).await?;
    destroy(link, session).await
}

/// The keys of all locks, but not of one moment. Consul cannot leave a folder out of a read. So this lists the top folders, and reads the shortest
/// prefixes that cover all of them but [`kv::RESERVED`]. Most prefixes add one character to [`kv::ALL`], so they are few.
async fn read_without_reservations(link: &Rc<Link>) -> Result<Vec<txn::Pair>, Fault> {
    let path = format!("/v1/kv/{}?consistent&keys&separator=/", kv::ALL);
    let reply = link.request(Priority::Call, Method::GET, &path, Vec::new()).await?;
    if reply.status == StatusCode::NOT_FOUND {
        return Ok(Vec::new());
    }
    let folders: Vec<String> = serde_json::from_slice(&reply.body).map_err(|error| link.peer.nonsense(error))?;
    let prefix = |folder: &String| {
        let mut characters = folder.chars().zip(kv::RESERVED.chars());
        let common = characters.position(|(own, reserved)| own != reserved)?;
        Some(folder.chars().take(common + 1).collect())
    };
    let prefixes: BTreeSet<String> = folders.iter().filter_map(prefix).collect();
    let reads: Vec<Op> = prefixes.into_iter().map(Op::Tree).collect();
    let mut pairs = Vec::new();
    for some in reads.chunks(txn::MOST) {
        match link.txn(Priority::Call, some).await? {
            Outcome::Done(found) => pairs.extend(Rc::unwrap_or_clone(found)),
            Outcome::Refused(_) => return Err(link.peer.nonsense("a read was refused")),
        }
    }
    Ok(pairs)
}

/// The names of all sessions at the server, or `None` if it does not say.
pub async fn names(link: &Rc<Link>) -> Option<HashSet<String>> {
    #[derive(Deserialize)]
    struct Session {
        #[serde(rename = "Name", default)]
        name: String,
    }
    let reply = link
        .request(Priority::Call, Method::GET, "/v1/session/list", Vec::new())
        .await
        .ok()?;
    let sessions: Vec<Session> = serde_json::from_slice(&reply.body).ok()?;
    Some(sessions.into_iter().map(|session| session.name).collect())
}
