//! The mark of `once()`: a key without a session.

use super::client::kv;
use super::client::link::Link;
use super::client::route::Priority;
use super::client::txn::{self, Op, Outcome, Pair};
use crate::core::mark;
use crate::error::Result;
use std::rc::Rc;

pub async fn raise(link: &Rc<Link>, id: &str, period: u64) -> Result<u64> {
    let key = format!("{}{id}/period", kv::ALL);
    loop {
        let pairs = link.read(Priority::Call, &kv::path(&key)).await?;
        let stored = txn::find(&pairs, &key);
        let value = stored.map(Pair::value).unwrap_or_default();
        let previous = mark::decode(&value, &format!("the Consul key {key}"))?;
        if previous >= period {
            return Ok(previous);
        }
        let unchanged = match stored {
            Some(pair) => Op::CheckIndex(key.clone(), pair.modify_index),
            None => Op::CheckAbsent(key.clone()),
        };
        let set = Op::Set(key.clone(), mark::encode(period).into_bytes());
        if let Outcome::Done(_) = link.txn(Priority::Call, &[unchanged, set]).await? {
            return Ok(previous);
        }
    }
}
