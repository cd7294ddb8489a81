//! Reads and writes what outlives a process: the marks of `once()`, and the records of reservations and runs.

use super::commands::{Call, Notice};
use super::query::{repeat_if, repeat_if_cut, still_open};
use super::server::{RemoteServer, no_answer};
use ipc_mutex_backend::survey::Scope;
use ipc_mutex_backend::{Receipt, RoomFor, catch_panic};
use ipc_mutex_core::error::{Condition, Error, Kind, Result};
use ipc_mutex_core::reservation::{Operation, Space};
use std::sync::Arc;
use tokio::time::Instant;

/// A job retries at a full server, so a repeat here would double its refused logins.
pub async fn read(server: &RemoteServer, id: Arc<str>) -> Result<Notice> {
    let is_cut = |error: &Error| error.kind == Kind::Connect && error.condition != Some(Condition::ServerFull);
    let read = repeat_if(server, is_cut, || server.backend.read_mark(id.clone()));
    bounded(server, read).await.map(Notice::Mark)
}

pub async fn list(server: &RemoteServer) -> Result<Notice> {
    let read = repeat_if_cut(server, || server.backend.list_marks());
    listing(server, read).await.map(Notice::Marks)
}

pub async fn survey(server: &RemoteServer, scope: Scope) -> Result<Notice> {
    let survey = listing(server, repeat_if_cut(server, || server.backend.survey(&scope))).await?;
    Ok(survey.map(Box::new).map_or(Notice::Done, Notice::Survey))
}

pub async fn raise(server: &RemoteServer, id: Arc<str>, period: u64) -> Result<Notice> {
    bounded(server, server.backend.raise_mark(id, period))
        .await
        .map(Notice::Mark)
}

/// `listener` gets the receipt, whether or not the write is answered.
pub async fn claim(server: &RemoteServer, id: Arc<str>, period: u64, listener: Call) -> Result<Notice> {
    let receipt = Receipt::default();
    let previous = bounded(server, server.backend.claim_mark(id, period, receipt.clone())).await;
    if let Some(receipt) = receipt.take() {
        server.process.sink.notify(listener, Notice::Receipt(receipt));
    }
    previous.map(Notice::Mark)
}

pub async fn owns(server: &RemoteServer, id: Arc<str>, receipts: Vec<String>) -> Result<Notice> {
    let is_own = bounded(server, server.backend.owns_mark(id, receipts)).await?;
    Ok(Notice::Mark(is_own.into()))
}

pub async fn clear(server: &RemoteServer, id: Arc<str>) -> Result<Notice> {
    bounded(server, server.backend.clear_mark(id))
        .await
        .map(|()| Notice::Done)
}

/// Not [`bounded`], whose success counts as an answer of the server.
pub async fn make_room(server: &RemoteServer, purpose: RoomFor) -> bool {
    let has_closed = tokio::time::timeout(server.timeout(), server.backend.make_room(purpose)).await;
    has_closed.unwrap_or(false)
}

pub async fn reservations(server: &RemoteServer, space: Space, operation: Operation) -> Result<Notice> {
    let read = || server.backend.reservations(space, operation.clone());
    let answer = match operation {
        Operation::List(_) => listing(server, repeat_if_cut(server, read)).await?,
        Operation::Read(_) => bounded(server, repeat_if_cut(server, read)).await?,
        _ => bounded(server, server.backend.reservations(space, operation)).await?,
    };
    Ok(Notice::Reservations(Box::new(answer)))
}

/// A listing takes as long as the server has data, so the store limits each exchange instead. It ends when the last mutex of the server closes.
async fn listing<T>(server: &RemoteServer, call: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::select! {
        biased;
        () = server.health.closed() => Err(Error::new(Kind::Closed, "the lock manager was closed")),
        answer = catch_panic(call) => answer,
    }
}

/// Fails after `connect_timeout` of silence. In a burst, a call waits longer than that behind others that the server does answer.
async fn bounded<T>(server: &RemoteServer, call: impl Future<Output = Result<T>>) -> Result<T> {
    still_open(server, "the lock manager was closed")?;
    let answer = server
        .health
        .within(Instant::now() + server.timeout(), catch_panic(call))
        .await;
    let answer = answer.ok_or_else(|| no_answer(&server.url))??;
    server.health.served(Instant::now());
    Ok(answer)
}
