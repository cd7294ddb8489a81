//! Who holds and who waits, for one lock or for all.
//!
//! Redis has no list of locks, and keeping one would cost every acquire something. So the keys are scanned.

use super::locks::Locks;
use super::{info, scripts};
use crate::client::node::Node;
use crate::client::scan;
use futures_util::future::try_join_all;
use ipc_mutex_backend::{Extent, Snapshot, Snapshots};
use ipc_mutex_core::error::Result;
use redis::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How many locks are asked about together.
const TOGETHER: usize = 100;

pub async fn query(locks: &Locks, id: &str, extent: Extent) -> Result<Snapshot> {
    let key = scripts::main_key(id);
    let reply = locks.client.call(&key, |_| locks.calls.query(id, extent)).await?;
    info::read(&reply.value).ok_or_else(|| reply.node.peer.unexpected())
}

/// What is left of the grace period at the primary of lock `id`, or without an `id` the most at any primary.
pub async fn grace_left(locks: &Locks, id: Option<&str>) -> Result<Duration> {
    let nodes = id.map_or_else(|| locks.client.nodes(), |id| vec![locks.node_for(id)]);
    let left = try_join_all(nodes.iter().map(|node| locks.client.known_grace_left(node))).await?;
    Ok(left.into_iter().max().unwrap_or_default())
}

/// All locks of all primaries. Fails if any primary fails.
pub async fn list(locks: &Locks) -> Result<Snapshots> {
    if let Some(cluster) = locks.client.cluster() {
        cluster.refresh(None).await?;
    }
    let nodes = locks.client.nodes();
    let found = try_join_all(nodes.iter().map(|node| scan(locks, node))).await?;
    Ok(Vec::from_iter(BTreeMap::from_iter(found.into_iter().flatten())))
}

/// Uses one connection throughout: a cursor means nothing to another server.
async fn scan(locks: &Locks, node: &Node) -> Result<BTreeMap<Arc<str>, Snapshot>> {
    let (link, peer) = (&node.foreground, &node.peer);
    let live = link.live().await?;
    let mut found = BTreeMap::new();
    let mut cursor = None;
    loop {
        let (keys, next) = scan::page(node, &live, scripts::EVERY_LOCK, cursor).await?;
        // A lock has several keys, and a page may name a key again.
        let ids = keys.iter().filter_map(|key| scripts::lock_of(key));
        let mut fresh: Vec<&str> = ids.filter(|id| !found.contains_key(*id)).collect();
        fresh.sort_unstable();
        fresh.dedup();
        for ids in fresh.chunks(TOGETHER) {
            let calls: Vec<_> = ids.iter().map(|id| locks.calls.query(id, Extent::Everybody)).collect();
            let (_, values) = link.call_all(&live, &calls, peer.timeout()).await?;
            for (&id, value) in ids.iter().zip(values) {
                let snapshot = match value {
                    // The key belongs to another program. Before Redis 7, `WRONGTYPE` is not the error's code, but part of its text.
                    Value::ServerError(error) if error.to_string().contains("WRONGTYPE") => continue,
                    // Repeats the call through `Client::call`, which follows a redirection, or fails with the right error.
                    Value::ServerError(_) => query(locks, id, Extent::Everybody).await?,
                    value => info::read(&value).ok_or_else(|| peer.unexpected())?,
                };
                found.insert(Arc::from(id), snapshot);
            }
        }
        if next.is_none() {
            return Ok(found);
        }
        cursor = next;
    }
}
