//! Who holds and who waits, for whoever asks: as the server knows them, then those who still wait inside this process.

use super::commands::{Call, Notice};
use super::entry::Entry;
use crate::backend::{Attempt, Info, Snapshot, Snapshots, catch_panic};
use crate::error::{Error, Kind, Result};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// How many lists of all locks are read at a time. Each may be a walk through the whole database, which renewals have to get past.
const AT_A_TIME: usize = 2;

/// The calls for a list of all locks. Those that wait for their turn share the next one, which is begun after they were made.
pub struct Lists {
    turns: Semaphore,
    calls: RefCell<Vec<Call>>,
    /// The ids that they have named.
    ids: RefCell<BTreeSet<Arc<str>>>,
}

impl Default for Lists {
    fn default() -> Self {
        Self {
            turns: Semaphore::new(AT_A_TIME),
            calls: RefCell::default(),
            ids: RefCell::default(),
        }
    }
}

/// Answers `call` with a list. `in_use` tells the ids of this process beyond `ids`, when the list is begun.
pub fn list(
    entry: Rc<Entry>,
    call: Call,
    ids: Vec<Arc<str>>,
    in_use: impl FnOnce(&Rc<Entry>) -> Vec<Arc<str>> + 'static,
) {
    entry.lists.ids.borrow_mut().extend(ids);
    entry.lists.calls.borrow_mut().push(call);
    if entry.lists.calls.borrow().len() > 1 {
        return;
    }
    tokio::task::spawn_local(async move {
        // Never closed.
        let _turn = entry.lists.turns.acquire().await;
        let (calls, mut known) = (entry.lists.calls.take(), entry.lists.ids.take());
        let current = || entry.active.borrow().values().cloned().collect();
        entry.caught_up(current).await;
        known.extend(in_use(&entry));
        let list = all(&entry, known).await.map(Arc::new);
        for call in calls {
            entry
                .sink
                .notify(call, list.clone().map_or_else(Notice::Failed, Notice::Snapshots));
        }
    });
}

/// Everybody at lock `id`.
pub async fn one(entry: &Entry, id: Arc<str>) -> Result<Snapshot> {
    let current = || [entry.at_turn(&id), entry.thieves_of(&id)].concat();
    entry.caught_up(current).await;
    still_open(entry, "the mutex was closed")?;
    let mut snapshot = catch_panic(entry.backend.query(id.clone())).await?;
    snapshot.pending.extend(waiting_inside(entry, &id));
    Ok(snapshot)
}

/// Everybody at every lock of the server, in the order of the ids; `known` are those of this process.
async fn all(entry: &Entry, known: BTreeSet<Arc<str>>) -> Result<Snapshots> {
    still_open(entry, "the lock manager was closed")?;
    let mut all: BTreeMap<_, _> = catch_panic(entry.backend.list(known.clone()))
        .await?
        .into_iter()
        .collect();
    for id in known {
        let waiting = waiting_inside(entry, &id);
        all.entry(id).or_default().pending.extend(waiting);
    }
    Ok(all.into_iter().filter(|(_, snapshot)| !snapshot.is_empty()).collect())
}

/// A closed backend would connect again.
fn still_open(entry: &Entry, message: &str) -> Result<()> {
    match entry.closed.get() {
        true => Err(Error::new(Kind::Closed, message)),
        false => Ok(()),
    }
}

fn waiting_inside<'a>(entry: &'a Entry, id: &str) -> impl Iterator<Item = Info> + use<'a> {
    let waiting = entry.waiting_inside(id).into_iter();
    // A try that is about to be answered does not wait for the lock.
    let waiting = waiting.filter(|request| request.ask.attempt == Attempt::Wait);
    waiting.map(|request| Info::of(&request.ask, &entry.identity))
}
