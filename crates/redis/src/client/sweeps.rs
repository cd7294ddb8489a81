//! Removes the ended entries that departed clients have left in the ledgers of a cluster.
//!
//! A cluster has a ledger in each slot, and a client [trims](super::trims) only those that it has written. The others have no expiry, and could fill a
//! node for good. A healthy cache is always full too, so a sweep begins with one page of slots, and goes on only while it finds ended entries.

use super::Client;
use super::cluster::Cluster;
use super::eviction::ledger_key;
use super::fault::Peer;
use super::memory::Memory;
use super::node::Node;
use super::script::Script;
use super::slot::{SLOTS, tag_of};
use futures_util::future::join_all;
use ipc_mutex_backend::random_word;
use redis::Value;
use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::rc::Rc;
use std::sync::LazyLock;

/// Gives the number of entries that it has removed.
static SWEEP: LazyLock<Script> =
    LazyLock::new(|| Script::new(concat!(include_str!("../mutex/lua/ledger.lua"), "return trim(1000)")));

/// How many ledgers a sweep trims in one round trip.
const PAGE: usize = 256;
/// A sweep goes on while this many ledgers of a page had ended entries. So its cost is in proportion to what it frees.
const MIN_YIELD: usize = 8;

#[derive(Default)]
pub struct Sweeps {
    /// The names of the nodes that are due for a sweep.
    due: RefCell<HashSet<String>>,
    is_urgent: Cell<bool>,
}

impl Sweeps {
    /// Plans a sweep of a node that a login has found half full.
    pub(super) fn note_login(&self, node: &Peer, memory: Memory) {
        if memory.is_half_full() {
            self.plan(node);
            self.is_urgent.set(memory.is_exhausted());
        }
    }

    pub fn plan(&self, node: &Peer) {
        self.due.borrow_mut().insert(node.name.clone());
    }

    /// Whether the last login that planned a sweep has found its node about to refuse writes.
    pub fn is_urgent(&self) -> bool {
        self.is_urgent.get()
    }

    /// Also ends the sweep under way, because its next call would reopen a closed client.
    pub fn forget_all(&self) {
        self.due.take();
    }

    fn is_due(&self, node: &Node) -> bool {
        self.due.borrow().contains(&node.peer.name)
    }

    /// Sweeps the nodes that are due. If one had ended entries, the other nodes follow: names spread over all slots, and a short process may never
    /// log in to those nodes.
    pub async fn run_due(&self, client: &Client) {
        let Some(cluster) = client.cluster() else {
            return;
        };
        let (due, others): (Vec<_>, Vec<_>) = cluster.nodes().into_iter().partition(|node| self.is_due(node));
        let others = &others;
        let leaders = due.iter().map(|node| async move {
            // At once, so that a `close()` during another node's sweep forgets these too.
            if self.run(client, cluster, node).await {
                others.iter().for_each(|node| self.plan(&node.peer));
            }
        });
        join_all(leaders).await;
        let followers = others.iter().filter(|node| self.is_due(node));
        join_all(followers.map(|node| self.run(client, cluster, node))).await;
    }

    /// Trims each ledger of `node` at most once. Gives whether any page had its yield, or false if the client has closed.
    async fn run(&self, client: &Client, cluster: &Cluster, node: &Rc<Node>) -> bool {
        // From a random slot, so that clients that start together do not follow each other.
        let (start, served) = (random_word() as usize % SLOTS, cluster.served_by(node));
        let slots = Vec::from_iter((start..SLOTS).chain(0..start).filter(|slot| served[*slot]));
        let mut has_found = false;
        for page in slots.chunks(PAGE) {
            if !self.is_due(node) {
                break;
            }
            let outcomes = join_all(page.iter().map(|slot| trim(client, *slot))).await;
            if outcomes.into_iter().filter(|had_ended| *had_ended).count() < MIN_YIELD {
                break;
            }
            has_found = true;
        }
        self.due.borrow_mut().remove(&node.peer.name) && has_found
    }
}

/// Gives whether the ledger of `slot` had ended entries. A failure counts as none.
async fn trim(client: &Client, slot: usize) -> bool {
    let ledger = ledger_key(Some(tag_of(slot)));
    let reply = client.call(&ledger, |_| SWEEP.call(|command| _ = command.arg((1, &ledger))));
    reply.await.is_ok_and(|reply| matches!(reply.value, Value::Int(1..)))
}
