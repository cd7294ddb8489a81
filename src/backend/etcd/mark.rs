//! The mark of `once()`: a key without a lease.

use super::client::cluster::Cluster;
use super::client::kv::{PROBE, pair};
use crate::core::mark;
use crate::error::{Error, Kind, Result};
use etcd_client::{Compare, CompareOp, KeyValue, Txn, TxnOp, TxnOpResponse};

pub async fn raise(cluster: &Cluster, id: &str, period: u64) -> Result<u64> {
    let key = format!("{PROBE}{id}-period");
    let get = || TxnOp::get(&*key, None);
    let read = |answers: Vec<TxnOpResponse>| {
        let value = pair(&answers, 0).map(KeyValue::value);
        mark::decode(value.unwrap_or_default(), &format!("the etcd key {key}"))
    };
    let Some(before) = period.checked_sub(1) else {
        return read(
            cluster
                .read(Txn::new().and_then([get()]))
                .await?
                .response
                .op_responses(),
        );
    };
    // A comparison with the value of an absent key fails.
    let txn = || {
        Txn::new()
            .when([Compare::value(&*key, CompareOp::Greater, mark::encode(before))])
            .and_then([get()])
            .or_else([get(), TxnOp::put(&*key, mark::encode(period), None)])
    };
    let (answer, was_repeated) = cluster.send(None, txn).await;
    let previous = read(answer?.response.op_responses())?;
    if was_repeated && previous == period {
        let message = "a reply of etcd was lost, so once() cannot tell which call has marked the period";
        return Err(Error::new(Kind::Connect, message));
    }
    Ok(previous)
}
