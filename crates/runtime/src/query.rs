//! Who holds and who waits, for whoever asks: as the server knows them, then those who still wait inside this process.
//!
//! A query first waits until earlier requests and releases of this process have reached the server, for at most a quarter of `connect_timeout`. A
//! request that gets its turn during the read may be missing. A query that waits for its read fails with `ERR_CLOSED` if the last mutex of that
//! server closes.

use super::commands::Waiters;
use super::lists::ListCall;
use super::server::{RemoteServer, no_answer};
use futures_util::FutureExt;
use ipc_mutex_backend::{Extent, Info, Snapshot, Snapshots, catch_panic};
use ipc_mutex_core::error::{Error, Kind, Result};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use tokio::time::Instant;

/// A list that is begun after this call. `in_use` tells the ids of this process beyond `ids` at that moment.
pub async fn list(
    server: &Rc<RemoteServer>,
    ids: Vec<Arc<str>>,
    prefixes: Vec<String>,
    in_use: impl Fn(&Rc<RemoteServer>) -> Vec<Arc<str>> + Clone + 'static,
) -> Result<Arc<Snapshots>> {
    let shared = (server.clone(), in_use);
    let read = Box::new(move |mut known: BTreeSet<_>, prefixes: Vec<String>| {
        let (server, in_use) = shared.clone();
        let reading = async move {
            let current = || server.active.borrow().values().cloned().collect();
            server.caught_up(current).await;
            known.extend(in_use(&server));
            all(&server, known, &prefixes).await
        };
        reading.boxed_local()
    });
    let answer = server.lists.submit(ListCall { ids, prefixes, read }).await;
    answer.map_err(|_| no_answer(&server.url))?
}

/// The holders of lock `id`, and the `waiters` that the caller needs.
pub async fn one(server: &RemoteServer, id: Arc<str>, waiters: Waiters) -> Result<Snapshot> {
    let current = || {
        let queue = server.queues.of(&id);
        [queue.admitted(), queue.thieves()].concat()
    };
    server.caught_up(current).await;
    still_open(server, "the mutex was closed")?;
    let extent = match waiters {
        Waiters::All | Waiters::FirstInside => Extent::Everybody,
        Waiters::None => Extent::FirstHolder,
    };
    let mut snapshot = repeat_if_cut(server, || server.backend.query(id.clone(), extent)).await?;
    match waiters {
        Waiters::All => snapshot.pending.extend(waiting_inside(server, &id, usize::MAX)),
        Waiters::FirstInside => snapshot.pending.extend(waiting_inside(server, &id, 1)),
        Waiters::None => snapshot.pending.clear(),
    }
    Ok(snapshot)
}

/// Everybody at every lock of the server, in the order of the ids; `known` are those of this process.
async fn all(server: &RemoteServer, known: BTreeSet<Arc<str>>, prefixes: &[String]) -> Result<Snapshots> {
    still_open(server, "the lock manager was closed")?;
    let mut all: BTreeMap<_, _> = repeat_if_cut(server, || server.backend.list(known.clone(), prefixes))
        .await?
        .into_iter()
        .collect();
    for id in known {
        let waiting = waiting_inside(server, &id, usize::MAX);
        all.entry(id).or_default().pending.extend(waiting);
    }
    Ok(all.into_iter().filter(|(_, snapshot)| !snapshot.is_empty()).collect())
}

/// Runs a read, and once more if its connection fails early: a gateway that has dropped an idle connection resets it at the next use.
/// A late failure means a silent server, for which the caller must not wait twice.
pub async fn repeat_if_cut<T, F>(server: &RemoteServer, read: impl Fn() -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    repeat_if(server, |error| error.kind == Kind::Connect, read).await
}

/// As [`repeat_if_cut`], for the failures that `is_cut` accepts.
pub async fn repeat_if<T, F>(server: &RemoteServer, is_cut: fn(&Error) -> bool, read: impl Fn() -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    let begun = Instant::now();
    let may_repeat = || begun.elapsed() < server.timeout() / 4 && !server.health.is_closed();
    match catch_panic(read()).await {
        Err(error) if is_cut(&error) && may_repeat() => catch_panic(read()).await,
        answer => answer,
    }
}

/// A closed backend would connect again.
pub fn still_open(server: &RemoteServer, message: &str) -> Result<()> {
    match server.health.is_closed() {
        true => Err(Error::new(Kind::Closed, message)),
        false => Ok(()),
    }
}

fn waiting_inside<'a>(server: &'a RemoteServer, id: &str, most: usize) -> impl Iterator<Item = Info> + use<'a> {
    let waiting = server.queues.of(id).first_waiters(most).into_iter();
    waiting.map(|request| Info::of(request.spec(), &server.identity))
}
