//! Redis as a [`MarkStorage`]. The mark of a job is a key without expiry, in the slot of its lock.

use super::client::Client;
use super::client::scan;
use super::client::script::Script;
use super::mutex::{Locks, main_key, write_keys};
use super::survey;
use async_trait::async_trait;
use futures_util::future::try_join_all;
use ipc_mutex_backend::MarkStorage;
use ipc_mutex_backend::survey::{Scope, Survey};
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::mark::{self, Listed};
use redis::{Cmd, Value};
use std::sync::{Arc, LazyLock};

static RAISE: LazyLock<Script> = LazyLock::new(|| Script::new(include_str!("mark.lua")));
/// Clears a mark by writing an empty value, which reads as no mark and expires at once. Unlike `DEL`, that needs no permission beyond those of `RAISE`.
static CLEAR: LazyLock<Script> = LazyLock::new(|| Script::new("return redis.call('SET', KEYS[2], '', 'PX', 1)"));

#[async_trait(?Send)]
impl MarkStorage for Locks {
    async fn raise_mark(&self, id: Arc<str>, period: u64) -> Result<u64> {
        let raise = async || raise_value(&self.client, &id, period).await;
        let previous = match period {
            0 => self.client.again_if_cut(raise).await?,
            // A write is not repeated: if the first had succeeded, the second would mistake that mark for another process's.
            _ => raise().await?,
        };
        mark::decode(&previous, &format!("the Redis key {{{}}}:period", main_key(&id)))
    }

    /// Reads each mark by `RAISE` with a period of 0, so a listing needs only the permissions of `once()`, and `SCAN`.
    async fn list_marks(&self) -> Result<Vec<Listed>> {
        let list = async || read_all(&self.client, &self.ids_with("period").await?).await;
        self.client.again_if_cut(list).await
    }

    async fn survey(&self, scope: &Scope) -> Result<Option<Survey>> {
        let take = async || survey::take(self, scope, async |ids| read_all(&self.client, ids).await).await;
        self.client.again_if_cut(take).await.map(Some)
    }

    async fn clear_mark(&self, id: Arc<str>) -> Result<()> {
        let write = |command: &mut Cmd| write_keys(&id, &["period"], command.arg(2));
        let clear = async || {
            let reply = self.client.call(&main_key(&id), |_| CLEAR.call(write)).await;
            reply.map(drop).map_err(|fault| with_advice(fault.into()))
        };
        self.client.again_if_cut(clear).await
    }
}

async fn read_all(client: &Client, ids: &[String]) -> Result<Vec<Listed>> {
    let mut marks = Vec::new();
    for ids in ids.chunks(scan::PAGE) {
        marks.extend(try_join_all(ids.iter().map(|id| listed(client, id))).await?);
    }
    Ok(marks)
}

async fn listed(client: &Client, id: &str) -> Result<Listed> {
    match raise_value(client, id, 0).await {
        Ok(value) => Ok(Listed::new(id, &value)),
        Err(error) if is_wrong_type(&error) => Ok(Listed {
            id: id.to_owned(),
            is_digest: false,
            period: None,
        }),
        Err(error) => Err(error),
    }
}

fn is_wrong_type(error: &Error) -> bool {
    error.cause.as_ref().is_some_and(|cause| cause.contains("WRONGTYPE"))
}

/// Returns what the key held before.
async fn raise_value(client: &Client, id: &str, period: u64) -> Result<Vec<u8>> {
    let main = main_key(id);
    let write = |command: &mut Cmd| {
        write_keys(id, &["period"], command.arg(2));
        command.arg(mark::encode(period));
    };
    let reply = client.call(&main, |_| RAISE.call(write)).await;
    let reply = reply.map_err(|fault| with_advice(fault.into()))?;
    match reply.value {
        Value::BulkString(value) => Ok(value),
        _ => Err(reply.node.peer.unexpected()),
    }
}

fn with_advice(mut error: Error) -> Error {
    if error.kind == Kind::Auth {
        error.message += "; jobs need ~*lock.IPC-Mutex-rpm* +eval +evalsha +get +set";
    }
    error
}
