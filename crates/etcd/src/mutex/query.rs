//! Who holds and who waits.

use super::keys::{self, Keys, SHARED, info_of};
use crate::client::cluster::Cluster;
use crate::client::kv::{PROBE, every, pairs};
use etcd_client::{GetOptions, KeyValue, Txn, TxnOp};
use ipc_mutex_backend::{Extent, Snapshot, Snapshots};
use ipc_mutex_core::error::Result;
use std::collections::BTreeMap;
use std::sync::Arc;

/// How many keys are read together where there may be many.
const PAGE: u32 = 1000;

pub async fn one(cluster: &Cluster, id: &str, extent: Extent) -> Result<Snapshot> {
    let keys = Keys::new(id);
    let main = TxnOp::get(&*keys.main, None);
    let reads = match extent {
        Extent::Everybody => vec![main, keys::all(&keys.readers), keys::all(&keys.queue)],
        Extent::FirstHolder => {
            // Unsorted, because the server reads every key that it sorts.
            let any = GetOptions::new().with_prefix().with_limit(1);
            vec![main, TxnOp::get(&*keys.readers, Some(any))]
        }
    };
    let answers = cluster.read(Txn::new().and_then(reads)).await?.response.op_responses();
    Ok(shown([0, 1, 2].map(|index| pairs(&answers, index))))
}

/// As of one revision.
pub async fn all(cluster: &Cluster) -> Result<Snapshots> {
    let mut locks: BTreeMap<Arc<str>, [Vec<KeyValue>; 3]> = BTreeMap::new();
    let (mut from, mut as_of) = (PROBE.as_bytes().to_vec(), 0);
    loop {
        let answer = cluster.read(Txn::new().and_then([every(from, as_of, PAGE)])).await?;
        if as_of == 0 {
            as_of = answer.revision();
        }
        let answers = answer.response.op_responses();
        let found = pairs(&answers, 0);
        for pair in found {
            let Some((id, part)) = std::str::from_utf8(pair.key()).ok().and_then(keys::part_of) else {
                continue;
            };
            locks.entry(id.into()).or_default()[part as usize].push(pair.clone());
        }
        match found.last() {
            Some(last) if found.len() >= PAGE as usize => from = [last.key(), b"\0"].concat(),
            _ => break,
        }
    }
    let snapshot = |(id, mut parts): (Arc<str>, [Vec<KeyValue>; 3])| {
        parts
            .iter_mut()
            .for_each(|pairs| pairs.sort_by_key(KeyValue::create_revision));
        (id, shown(parts.each_ref().map(Vec::as_slice)))
    };
    Ok(locks.into_iter().map(snapshot).collect())
}

/// What the keys of one lock tell, in the order of [`keys::Part`] and of age. A holder or waiter that is 1.1.2 shows as an exclusive holder of whom
/// nothing is known, or not at all.
fn shown([main, readers, waiters]: [&[KeyValue]; 3]) -> Snapshot {
    let info =
        |pair: &KeyValue, token: Option<i64>| info_of(pair.value(), token.map(i64::unsigned_abs)).unwrap_or_default();
    let reader = |pair: &KeyValue| info(pair, Some(pair.create_revision()));
    let held = match main {
        [main] if main.value() == SHARED => {
            let mut held = Vec::from_iter(readers.iter().map(reader));
            held.sort_by_key(|info| info.token);
            held
        }
        main => main.iter().map(|main| info(main, Some(main.mod_revision()))).collect(),
    };
    let mut waiters = Vec::from_iter(waiters);
    // Requests for permits share revisions.
    waiters.sort_by_key(|waiter| (waiter.create_revision(), waiter.key()));
    let pending = waiters.into_iter().map(|waiter| info(waiter, None)).collect();
    Snapshot { held, pending }
}
