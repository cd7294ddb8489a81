//! How long a cluster's former primary may accept writes after its replica's promotion.
//!
//! A primary that is cut off renews leases until it finds the other primaries silent, and that can be after the promotion.
//! So the default grace period of a promoted node is longer by [`CLUSTER_OVERLAP`].
//!
//! A former primary that has stepped down accepts no more writes. A process that sees this, as in a planned failover, counts from then.
//! The successor's `master_replid2` names the tenure before its own, so news of any other node does not count.

use ipc_mutex_core::clock;
use ipc_mutex_core::time::Moment;
use std::cell::RefCell;
use std::time::Duration;

/// The longest overlap at the default `cluster-node-timeout` of 15 s.
/// Each side counts that timeout from its first unanswered ping, and the primary may send that ping half a timeout later.
/// Its timer adds 0.2 s, and Valkey 9's pause between two attempts to connect adds 0.75 s.
pub const CLUSTER_OVERLAP: Duration = Duration::from_secs(9);

/// The last tenure that has given slots up to one node: its replication id, and when this process first saw that.
#[derive(Default)]
pub struct Predecessor(RefCell<Option<(String, Moment)>>);

impl Predecessor {
    pub fn note_stop(&self, replication_id: String) {
        if self.stopped(&replication_id).is_none() {
            self.0.replace(Some((replication_id, clock::now())));
        }
    }

    /// A moment after which the tenure `replication_id` has accepted no write, if one is known.
    pub fn stopped(&self, replication_id: &str) -> Option<Moment> {
        let noted = self.0.borrow();
        noted.as_ref().filter(|(id, _)| id == replication_id).map(|(_, at)| *at)
    }
}
