//! When a key may have another primary, this wakes the calls that wait for that, and empties the express lane's table of routes.
//!
//! The table is a cache for JavaScript's threads. The runtime adds a node when it accepts a grant from that node, and any change of the topology
//! empties the table. So the lane never decides by itself who is a primary.

use super::route::Route;
use super::slot::slot_of;
use ipc_mutex_backend::express::RouteId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use tokio::sync::Notify;

#[derive(Default)]
pub struct Routing {
    table: Mutex<Table>,
    changed: Notify,
}

#[derive(Default)]
struct Table {
    /// One entry for each slot of a cluster; else one for all keys. Empty after a change.
    slots: Vec<Option<RouteId>>,
    routes: BTreeMap<RouteId, Weak<Route>>,
}

impl Routing {
    /// A key may belong to another node now.
    pub fn invalidate(&self) {
        self.table.lock().slots.clear();
        self.changed.notify_waiters();
    }

    /// Resolves at the next [`Routing::invalidate`].
    pub async fn changed(&self) {
        self.changed.notified().await;
    }

    /// `is_served` says for each slot whether `route` leads to its primary.
    pub fn enter(&self, route: &Arc<Route>, is_served: &[bool]) {
        let mut table = self.table.lock();
        table.routes.retain(|_, route| route.strong_count() > 0);
        table.routes.insert(route.id, Arc::downgrade(route));
        table.slots.resize(is_served.len(), None);
        for (slot, _) in table
            .slots
            .iter_mut()
            .zip(is_served)
            .filter(|(_, is_served)| **is_served)
        {
            *slot = Some(route.id);
        }
    }

    /// The route to the primary of a key. Only a cluster needs the key.
    pub fn route_for<K: AsRef<str>>(&self, key: impl FnOnce() -> K) -> Option<Arc<Route>> {
        let table = self.table.lock();
        let id = match &table.slots[..] {
            [only] => only,
            slots => slots.get(slot_of(key().as_ref()))?,
        };
        table.routes.get(id.as_ref()?)?.upgrade()
    }

    /// The route, unless its connection has ended.
    pub fn route(&self, id: RouteId) -> Option<Arc<Route>> {
        self.table.lock().routes.get(&id)?.upgrade()
    }
}
