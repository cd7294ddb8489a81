//! Reads and swaps keys that have no session. Concurrent calls share transactions.

use super::batch::Merged;
use super::link::Link;
use super::route::Priority;
use super::txn::{self, Op, Outcome, Pair};
use ipc_mutex_backend::Batcher;
use ipc_mutex_backend::task::write_order::WriteOrder;
use ipc_mutex_core::error::Result;
use std::rc::Rc;

/// How many batches of reads, and how many of writes, may be under way at a time.
const AT_ONCE: usize = 2;

pub struct PlainKeys {
    pub link: Rc<Link>,
    /// Batched separately from the writes, because a transaction that only reads stays out of Consul's Raft log.
    reads: Rc<Batcher<Merged<false>>>,
    writes: Rc<Batcher<Merged<false>>>,
    order: WriteOrder,
}

impl PlainKeys {
    pub fn new(link: Rc<Link>) -> Self {
        let [reads, writes] = [Merged, Merged].map(|kind| Batcher::new(kind, AT_ONCE));
        Self {
            link,
            reads,
            writes,
            order: WriteOrder::default(),
        }
    }

    pub async fn read(&self, key: &str) -> Result<Option<Pair>> {
        let send = |op| self.link.txn_in(&self.reads, Priority::Call, vec![op], None);
        loop {
            // Reads by prefix, because a `Get` of an absent key would fail the whole shared transaction.
            let Outcome::Done(pairs) = send(Op::Tree(key.to_owned())).await? else {
                return Err(self.link.peer.nonsense("a read was refused").into());
            };
            if let Some(pair) = txn::find(&pairs, key) {
                return Ok(Some(pair.clone()));
            }
            // The key also seems absent if the ACL token may not read it. Consul denies this check in that case, so the call fails.
            if let Outcome::Done(_) = send(Op::CheckAbsent(key.to_owned())).await? {
                return Ok(None);
            }
        }
    }

    /// Sets the key to `value`, or deletes it without one, if the key was last written at the index `expect`. An `expect` of `None` requires an absent key.
    /// Returns the key's latest index that the answer shows, or `None` if the transaction was refused.
    pub async fn swap(&self, key: &str, expect: Option<u64>, value: Option<Vec<u8>>) -> Result<Option<u64>> {
        let unchanged = match expect {
            Some(index) => Op::CheckIndex(key.to_owned(), index),
            None => Op::CheckAbsent(key.to_owned()),
        };
        let change = value.map_or_else(|| Op::Delete(key.to_owned()), |value| Op::Set(key.to_owned(), value));
        let turn = Some(self.order.turn(key.into()).await);
        let outcome = self
            .link
            .txn_in(&self.writes, Priority::Call, vec![unchanged, change], turn);
        let Outcome::Done(pairs) = outcome.await? else {
            return Ok(None);
        };
        let own = pairs.iter().filter(|pair| pair.key == key);
        Ok(Some(own.map(|pair| pair.modify_index).max().unwrap_or_default()))
    }
}
