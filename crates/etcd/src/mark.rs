//! etcd as a [`MarkStorage`]. The mark of a job is a key without a lease.
//!
//! A batch reads its keys, and writes those that must change if none has changed since. Its transactions are flat, because etcd 3.4 does not check
//! a user's rights inside nested ones.

use super::client::cluster::Cluster;
use super::client::fault::Fault;
use super::client::flat::until_answered;
use super::client::kv::{PROBE, delete, every, pair, pairs};
use async_trait::async_trait;
use etcd_client::{Compare, CompareOp, KeyValue, Txn, TxnOp};
use ipc_mutex_backend::{Batcher, Exchange, MarkStorage, Part};
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::mark::{self, Listed};
use std::collections::HashSet;
use std::mem::take;
use std::rc::Rc;
use std::sync::Arc;

/// etcd takes 128 operations in one transaction by default.
const MOST: usize = 128;
/// Batches under way at a time.
const AT_ONCE: usize = 4;
const SUFFIX: &str = "-period";
const PAGE: u32 = 1000;

pub struct Marks {
    updates: Rc<Batcher<Updates>>,
}

struct Updates(Rc<Cluster>);

struct Update {
    key: String,
    change: Change,
}

enum Change {
    Raise(u64),
    Clear,
}

impl Marks {
    pub fn new(cluster: Rc<Cluster>) -> Self {
        Self {
            updates: Batcher::new(Updates(cluster), AT_ONCE),
        }
    }

    async fn update(&self, id: &str, change: Change) -> Result<u64> {
        let key = format!("{PROBE}{id}{SUFFIX}");
        let answer = self.updates.submit(Update { key, change }).await;
        answer.map_err(|_| self.updates.exchange.0.closed())?
    }
}

#[async_trait(?Send)]
impl MarkStorage for Marks {
    async fn raise_mark(&self, id: Arc<str>, period: u64) -> Result<u64> {
        self.update(&id, Change::Raise(period)).await
    }

    async fn clear_mark(&self, id: Arc<str>) -> Result<()> {
        self.update(&id, Change::Clear).await.map(drop)
    }

    async fn list_marks(&self) -> Result<Vec<Listed>> {
        let cluster = &self.updates.exchange.0;
        let listed = |pair: &KeyValue| {
            let id = pair.key_str().ok()?.strip_prefix(PROBE)?.strip_suffix(SUFFIX)?;
            (!id.contains('/')).then(|| Listed::new(id, pair.value()))
        };
        let (mut marks, mut from) = (Vec::new(), PROBE.as_bytes().to_vec());
        loop {
            let answer = cluster.read(Txn::new().and_then([every(from, 0, PAGE)])).await?;
            let answers = answer.response.op_responses();
            let found = pairs(&answers, 0);
            marks.extend(found.iter().filter_map(listed));
            match found.get(PAGE as usize - 1) {
                Some(last) => from = [last.key(), b"\0"].concat(),
                None => return Ok(marks),
            }
        }
    }
}

impl Update {
    /// The answer to the call, and the write that must come first.
    fn plan(&self, stored: Option<&KeyValue>) -> Result<(u64, Option<TxnOp>)> {
        let Change::Raise(period) = self.change else {
            return Ok((0, stored.map(|_| delete(&*self.key))));
        };
        let value = stored.map(KeyValue::value).unwrap_or_default();
        let previous = mark::decode(value, &format!("the etcd key {}", self.key))?;
        let write = (previous < period).then(|| TxnOp::put(&*self.key, mark::encode(period), None));
        Ok((previous, write))
    }
}

impl Updates {
    /// Reads and writes once. Leaves the unanswered calls in `parts`.
    async fn attempt(&self, parts: &mut Vec<Part<Self>>) -> Result<(), Fault> {
        let reads = Vec::from_iter(parts.iter().map(|part| TxnOp::get(&*part.item.key, None)));
        let found = self.0.read(Txn::new().and_then(reads)).await?.response.op_responses();
        let (mut unchanged, mut writes, mut answers) = (Vec::new(), Vec::new(), Vec::new());
        for (at, part) in take(parts).into_iter().enumerate() {
            let stored = pair(&found, at);
            match part.item.plan(stored) {
                Ok((previous, Some(write))) if !part.is_abandoned() => {
                    let revision = stored.map_or(0, KeyValue::mod_revision);
                    unchanged.push(Compare::mod_revision(&*part.item.key, CompareOp::Equal, revision));
                    writes.push(write);
                    answers.push(previous);
                    parts.push(part);
                }
                plan => part.answer(plan.map(|(previous, _)| previous)),
            }
        }
        let txn = Txn::new().when(unchanged).and_then(writes);
        if parts.is_empty() {
            return Ok(());
        }
        let (answer, is_repeated) = self.0.send(None, || txn.clone()).await;
        if answer?.response.succeeded() {
            for (part, previous) in parts.drain(..).zip(answers) {
                part.answer(Ok(previous));
            }
        } else if is_repeated {
            // The transaction may have reached etcd twice, and its first copy may have succeeded.
            // Another read would then mistake our own marks for those of other processes.
            let message = format!("etcd at {} did not confirm the write of a mark", self.0.link.peer());
            return Err(Fault::Unusable(Error::new(Kind::Connect, message)));
        }
        Ok(())
    }
}

impl Exchange for Updates {
    type Item = Update;
    type Answer = Result<u64>;

    /// A transaction may write a key only once.
    fn fitting<'a>(&self, waiting: impl Iterator<Item = &'a Update>) -> usize {
        let mut keys = HashSet::new();
        waiting.take(MOST).take_while(|update| keys.insert(&update.key)).count()
    }

    async fn send(&self, parts: Vec<Part<Self>>) {
        until_answered(parts, async |parts| self.attempt(parts).await).await;
    }
}
