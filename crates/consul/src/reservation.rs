//! The record of a reservation or a run: a key without a session. Consul dates no key, so the writer does, by the `Date` header of the agent.

use super::client::kv::{self, RESERVED};
use super::client::link::Link;
use super::client::plain_keys::PlainKeys;
use super::client::reply::Dated;
use super::client::route::Priority;
use super::client::txn::Pair;
use async_trait::async_trait;
use ipc_mutex_backend::RecordStorage;
use ipc_mutex_core::clock;
use ipc_mutex_core::error::Result;
use ipc_mutex_core::reservation::{Answer, Operation, Record, Space, Swap, Terms};
use std::sync::Arc;
use std::time::Duration;

/// A sweep removes a reservation only ten minutes after its end.
/// Otherwise an agent whose clock is ahead would make live reservations of other machines look ended.
const TERMS: Terms = Terms {
    resolution: 1000,
    sweep_after: Some(10 * 60 * 1000),
    ..Terms::PLAIN
};
/// How long a `Date` header is used to date writes. Within this time, the clocks of process and agent drift apart by less than a round trip takes.
const FRESH: Duration = Duration::from_secs(30);

#[async_trait(?Send)]
impl RecordStorage for PlainKeys {
    async fn reservations(&self, space: Space, operation: Operation) -> Result<Answer> {
        match operation {
            Operation::Read(id) => read(self, space, id).await,
            Operation::Swap(id, change) => swap(self, space, id, change).await,
            Operation::List { .. } => {
                let (folder, end) = around_id(space);
                let pairs = self.link.read(Priority::Listing, &kv::path(&folder)).await?;
                let entry =
                    |pair: &Pair| Some((pair.key.strip_prefix(&folder)?.strip_suffix(end)?.into(), record(pair)));
                let records = pairs.iter().filter_map(entry).collect();
                Ok(Answer::page(records, None, date(&self.link)?.millis, TERMS))
            }
        }
    }
}

async fn read(keys: &PlainKeys, space: Space, id: Arc<str>) -> Result<Answer> {
    let record = keys.read(&key(space, &id)).await?.as_ref().map(record);
    Ok(Answer::one(id, false, record, date(&keys.link)?.millis, TERMS))
}

async fn swap(keys: &PlainKeys, space: Space, id: Arc<str>, swap: Swap) -> Result<Answer> {
    let (link, key) = (&keys.link, key(space, &id));
    if link.date.get().is_none_or(|date| clock::now().since(date.sent) > FRESH) {
        keys.read(&key).await?;
    }
    // Estimates the agent's time as the `Date` header plus the time since its request was sent.
    // The agent wrote the header after that moment, so the estimate lags by no more than the header did.
    let Dated { millis, sent } = date(link)?;
    let written_at = millis + clock::now().since(sent).as_millis() as u64 + 1;
    let value = (swap.body.as_deref()).map(|body| Record::encode(written_at, body).into_bytes());
    let Some(index) = keys.swap(&key, swap.expected_number(), value).await? else {
        return read(keys, space, id).await;
    };
    let record = swap.body.map(|body| Record {
        version: index.into(),
        written_at,
        body,
    });
    Ok(Answer::one(id, true, record, date(link)?.millis, TERMS))
}

fn date(link: &Link) -> Result<Dated> {
    let missing = || link.peer.nonsense("no Date header, which reservations need").into();
    link.date.get().ok_or_else(missing)
}

/// The prefix and the suffix around the id in a key. A read fetches all keys that begin with its key, so the suffix has a character that no id has.
///
/// Runs are inside the folder of reservations, which the recovery of a session skips. A listing of reservations ignores them by their suffix.
fn around_id(space: Space) -> (String, &'static str) {
    match space {
        Space::Reservation => (RESERVED.to_owned(), "#"),
        Space::Run => (format!("{RESERVED}%runs/"), "#run"),
    }
}

fn key(space: Space, id: &str) -> String {
    let (folder, end) = around_id(space);
    format!("{folder}{id}{end}")
}

fn record(pair: &Pair) -> Record {
    Record::decode(pair.modify_index, &pair.value())
}
