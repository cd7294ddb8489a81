//! Permits that a process releases in the same moment leave in one transaction.
//!
//! Of each semaphore, the last release in a batch stays out of the transaction, and `release.rs` sends it afterwards.
//! That hold may be the semaphore's last, and then the main key must be deleted with it.

use crate::client::cluster::Cluster;
use crate::client::fault::Fault;
use crate::client::kv::delete;
use etcd_client::{Txn, TxnOpResponse};
use ipc_mutex_backend::{Batcher, Exchange, Part};
use std::collections::HashSet;
use std::rc::Rc;
use std::sync::Arc;

/// etcd takes 128 operations in one transaction by default.
const MOST: usize = 128;

pub struct PermitReleases(Rc<Cluster>);

pub struct HolderKey {
    pub id: Arc<str>,
    pub key: String,
}

pub enum Deletion {
    Done,
    /// Nothing was deleted, and nothing is on its way.
    Skipped,
    /// A message may have deleted the key, or may still arrive.
    Unsure,
}

impl PermitReleases {
    pub fn batcher(cluster: Rc<Cluster>) -> Rc<Batcher<Self>> {
        Batcher::new(Self(cluster), usize::MAX)
    }
}

impl Exchange for PermitReleases {
    type Item = HolderKey;
    type Answer = Deletion;

    fn fitting<'a>(&self, waiting: impl Iterator<Item = &'a HolderKey>) -> usize {
        waiting.take(MOST).count()
    }

    async fn send(&self, parts: Vec<Part<Self>>) {
        let mut ids = HashSet::new();
        let (last, others): (Vec<_>, Vec<_>) = parts
            .into_iter()
            .rev()
            .partition(|part| ids.insert(part.item.id.clone()));
        if !others.is_empty() {
            let deletes = || Vec::from_iter(others.iter().map(|part| delete(&*part.item.key)));
            let answers = match self.0.send(None, || Txn::new().and_then(deletes())).await {
                (Ok(answer), false) => Some(answer.response.op_responses()),
                (Err(Fault::Forbidden(_) | Fault::TooMuch(_)), false) => Some(Vec::new()),
                _ => None,
            };
            for (at, part) in others.into_iter().enumerate().rev() {
                part.answer(match answers.as_ref().map(|answers| answers.get(at)) {
                    Some(Some(TxnOpResponse::Delete(gone))) if gone.deleted() > 0 => Deletion::Done,
                    Some(_) => Deletion::Skipped,
                    None => Deletion::Unsure,
                });
            }
        }
        last.into_iter().for_each(|part| part.answer(Deletion::Skipped));
    }
}
