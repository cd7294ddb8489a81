//! Consul as a [`MarkStorage`]. The mark of a job is a key without a session.

use super::client::kv;
use super::client::plain_keys::PlainKeys;
use super::client::route::Priority;
use super::client::txn::Pair;
use async_trait::async_trait;
use ipc_mutex_backend::MarkStorage;
use ipc_mutex_core::error::Result;
use ipc_mutex_core::mark::{self, Listed};
use std::sync::Arc;

const SUFFIX: &str = "/period";

#[async_trait(?Send)]
impl MarkStorage for PlainKeys {
    async fn raise_mark(&self, id: Arc<str>, period: u64) -> Result<u64> {
        let key = key(&id);
        loop {
            let stored = self.read(&key).await?;
            let value = stored.as_ref().map(Pair::value).unwrap_or_default();
            let previous = mark::decode(&value, &format!("the Consul key {key}"))?;
            if previous >= period {
                return Ok(previous);
            }
            let (index, value) = (stored.map(|pair| pair.modify_index), mark::encode(period).into_bytes());
            if self.swap(&key, index, Some(value)).await?.is_some() {
                return Ok(previous);
            }
        }
    }

    async fn clear_mark(&self, id: Arc<str>) -> Result<()> {
        let key = key(&id);
        loop {
            let index = self.read(&key).await?.map(|pair| pair.modify_index);
            if self.swap(&key, index, None).await?.is_some() {
                return Ok(());
            }
        }
    }

    async fn list_marks(&self) -> Result<Vec<Listed>> {
        let listed = |pair: &Pair| {
            let id = pair.key.strip_prefix(kv::ALL)?.strip_suffix(SUFFIX)?;
            (!id.contains('/')).then(|| Listed::new(id, &pair.value()))
        };
        let pairs = self.link.read(Priority::Listing, &kv::path(kv::ALL)).await?;
        Ok(pairs.iter().filter_map(listed).collect())
    }
}

fn key(id: &str) -> String {
    format!("{}{id}{SUFFIX}", kv::ALL)
}
