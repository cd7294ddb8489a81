//! The connections that one request may use.

use super::reply::Reply;
use futures_util::FutureExt;
use ipc_mutex_backend::net::bounded::LONGEST;
use ipc_mutex_backend::net::http::Connections;
use reqwest::RequestBuilder;
use reqwest::header::DATE;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::UNIX_EPOCH;
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::Instant;

/// Who waits for the answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Priority {
    /// A call. There are a few at a time.
    Call,
    /// A hold, whose renewal nothing may hold up. The request may be sent several times.
    Renewal,
}

/// What the last requests have shown. A renewal has no time to find it out at each step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trouble {
    /// New connections hang, so renewals wait for the lasting one.
    New,
    /// An agent is of no use, and a new connection may lead to another one. The next is tried from this moment on.
    Agent(Instant),
}

pub enum Route {
    /// With the right to it, or to wait for that.
    Lasting(Option<OwnedSemaphorePermit>),
    Brief,
    New,
}

/// The connections that a request may use.
pub struct Way {
    pub connections: Connections,
    /// The right to the lasting one.
    pub turn: Option<Rc<OwnedSemaphorePermit>>,
}

impl Way {
    pub fn new(connections: Connections, turn: Option<OwnedSemaphorePermit>) -> Self {
        let turn = turn.map(Rc::new);
        Self { connections, turn }
    }

    /// The answer, and who gave it. On the lasting connection the exchange goes on if its caller leaves: to drop it would close the connection.
    pub async fn send(&self, request: RequestBuilder) -> reqwest::Result<(Reply, Option<SocketAddr>)> {
        let Some(turn) = self.turn.clone() else {
            return fetch(request).await;
        };
        outcome(spawn_local(fetch(request).inspect(|_| drop(turn)))).await
    }
}

pub async fn outcome<T>(task: JoinHandle<T>) -> T {
    (task.await).unwrap_or_else(|failure| std::panic::resume_unwind(failure.into_panic()))
}

async fn fetch(request: RequestBuilder) -> reqwest::Result<(Reply, Option<SocketAddr>)> {
    let mut response = request.send().await?;
    let (status, from) = (response.status(), response.remote_addr());
    let index = response.headers().get("X-Consul-Index");
    let index = index.and_then(|value| value.to_str().ok()?.parse().ok()).unwrap_or(0);
    let date = response.headers().get(DATE);
    let date = date.and_then(|date| httpdate::parse_http_date(date.to_str().ok()?).ok());
    let date = date.and_then(|date| Some(date.duration_since(UNIX_EPOCH).ok()?.as_secs() * 1000));
    let mut body = Vec::new();
    while body.len() <= LONGEST
        && let Some(part) = response.chunk().await?
    {
        body.extend_from_slice(&part);
    }
    Ok((
        Reply {
            status,
            index,
            date,
            body,
        },
        from,
    ))
}
