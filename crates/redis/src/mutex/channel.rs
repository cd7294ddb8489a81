//! How a waiter learns of its grant: by a message on its connection's channel, or by polling.

use super::locks::Locks;
use crate::client::link::{Live, Subscription};
use crate::client::node::Node;
use ipc_mutex_core::error::Kind;

/// In place of a channel: the waiter polls, see `first_waiter` in `lua/state.lua`.
const POLLING: &str = "poll";

/// The channel that a waiter names in the queue, or [`POLLING`]. `None` until the connection has tried to subscribe: the request then gets no place
/// in the queue, because it is not yet clear how its grant would arrive.
pub(super) fn channel(live: &Live) -> Option<&str> {
    match live.subscription.get() {
        Subscription::Untried => None,
        Subscription::Active => Some(&live.channel),
        Subscription::Denied => Some(POLLING),
    }
}

pub(super) fn warn_of_polling(locks: &Locks, node: &Node, live: &Live) {
    let why = match live.subscription.get() {
        Subscription::Denied => "the ACL user may not subscribe: add &IPC-Mutex-rpm:* +subscribe",
        Subscription::Untried | Subscription::Active => {
            "the server shards channels, or the ACL user lacks +publish +pubsub|numsub"
        }
    };
    let what: &str = &format!("waiters poll, because {why}");
    locks
        .context
        .warn("REDIS_CHANNELS", node.peer.error(Kind::Server, what).message);
}
