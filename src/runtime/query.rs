//! Who holds and who waits, for whoever asks: as the server knows them, then those who still wait inside this process.

use super::commands::{Call, Notice};
use super::lists::Batch;
use super::server::RemoteServer;
use crate::backend::{Attempt, Info, Snapshot, Snapshots, catch_panic};
use crate::error::{Error, Kind, Result};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

/// Answers `call` with a list. `in_use` tells the ids of this process beyond `ids`, when the list is begun.
pub fn list(
    server: Rc<RemoteServer>,
    call: Call,
    ids: Vec<Arc<str>>,
    in_use: impl FnOnce(&Rc<RemoteServer>) -> Vec<Arc<str>> + 'static,
) {
    if !server.lists.join(call, ids) {
        return;
    }
    tokio::task::spawn_local(async move {
        let (_turn, Batch { calls, ids: mut known }) = server.lists.begin().await;
        let current = || server.active.borrow().values().cloned().collect();
        server.caught_up(current).await;
        known.extend(in_use(&server));
        let list = all(&server, known).await.map(Arc::new);
        for call in calls {
            server
                .process
                .sink
                .notify(call, list.clone().map_or_else(Notice::Failed, Notice::Snapshots));
        }
    });
}

/// Everybody at lock `id`.
pub async fn one(server: &RemoteServer, id: Arc<str>) -> Result<Snapshot> {
    let current = || {
        let queue = server.queues.of(&id);
        [queue.admitted(), queue.thieves()].concat()
    };
    server.caught_up(current).await;
    still_open(server, "the mutex was closed")?;
    let mut snapshot = catch_panic(server.backend.query(id.clone())).await?;
    snapshot.pending.extend(waiting_inside(server, &id));
    Ok(snapshot)
}

/// Everybody at every lock of the server, in the order of the ids; `known` are those of this process.
async fn all(server: &RemoteServer, known: BTreeSet<Arc<str>>) -> Result<Snapshots> {
    still_open(server, "the lock manager was closed")?;
    let mut all: BTreeMap<_, _> = catch_panic(server.backend.list(known.clone()))
        .await?
        .into_iter()
        .collect();
    for id in known {
        let waiting = waiting_inside(server, &id);
        all.entry(id).or_default().pending.extend(waiting);
    }
    Ok(all.into_iter().filter(|(_, snapshot)| !snapshot.is_empty()).collect())
}

/// A closed backend would connect again.
pub fn still_open(server: &RemoteServer, message: &str) -> Result<()> {
    match server.health.is_closed() {
        true => Err(Error::new(Kind::Closed, message)),
        false => Ok(()),
    }
}

fn waiting_inside<'a>(server: &'a RemoteServer, id: &str) -> impl Iterator<Item = Info> + use<'a> {
    let waiting = server.queues.of(id).waiters().into_iter();
    // A try that is about to be answered does not wait for the lock.
    let waiting = waiting.filter(|request| request.spec().attempt == Attempt::Wait);
    waiting.map(|request| Info::of(request.spec(), &server.process.identity))
}
