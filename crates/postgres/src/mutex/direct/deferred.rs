//! Deferred tokens. A holder that cannot read its fencing token, such as an arrow function without parameters, gets its lock without one.
//! The token is drawn only when a query of this process shows the hold.
//!
//! Such a token is drawn during the hold, and a heartbeat then finds the lock still held. So it lies between the tokens of earlier and later holders,
//! like any other. A hold that begins during a query defers nothing.
//!
//! Behind a transaction pooler, no token is deferred: drawing it also proves that the pool has a session to spare, and that the pooler leads to one server.
//! Nor is a token deferred on a server with a synchronous standby. Once the standby is promoted, the former primary cannot commit a token, and so grants
//! nothing. A reload of the configuration can name or remove the standby at any time, so the answer that grants a lock also tells whether there is a standby.

use super::locks::Locks;
use super::request::{Phase, Request};
use crate::mutex::key::Key;
use crate::mutex::query::Wanted;
use futures_util::future::join_all;
use ipc_mutex_backend::Grant;
use std::collections::HashSet;
use std::rc::Rc;
use tokio::time::timeout;

/// Draws the tokens that this process's holds of the `wanted` locks lack. If the server cannot commit, the query goes on without them.
pub async fn draw_tokens(locks: &Rc<Locks>, wanted: &Wanted) {
    let draws = Vec::from_iter(lacking(locks, wanted).into_iter().map(|request| {
        // A draw is a task that can outlast this query, so the token of a slow commit still serves the next query.
        tokio::task::spawn_local(draw(locks.clone(), request))
    }));
    // The runtime gives a query `connect_timeout`, and may have spent a quarter of that waiting for earlier requests and releases.
    let _ = timeout(locks.group.login.options.connect_timeout / 2, join_all(draws)).await;
}

/// The holds without their token, oldest first.
fn lacking(locks: &Locks, wanted: &Wanted) -> Vec<Rc<Request>> {
    let requests = locks.requests.borrow();
    let deferring = |request: &&Rc<Request>| request.defers_token() && bare_grant(request).is_some();
    let mut holds = Vec::from_iter(requests.values().flatten().flatten().filter(deferring).cloned());
    let keys: HashSet<Key> = wanted.locks().flat_map(|(_, keys)| keys.iter()).collect();
    // A semaphore's hold has a key of its own (its badge), which is not among `keys`. So such a hold is found by its id.
    let ids: HashSet<&str> = wanted.locks().map(|(id, _)| id).collect();
    holds.retain(|hold| keys.contains(&hold.key) || ids.contains(&*hold.ask.id));
    holds.sort_by_key(|hold| (hold.since.get(), hold.ask.owner.0.len(), hold.ask.owner.clone()));
    holds
}

/// The grant of a hold that has no token yet.
fn bare_grant(request: &Request) -> Option<Grant> {
    match request.phase() {
        Phase::Held(grant) if grant.token.is_none() && request.held_at().is_some() => Some(grant),
        _ => None,
    }
}

/// Draws the token of a hold, and adds it to the grant. Of concurrent draws for one hold, the first to finish counts.
async fn draw(locks: Rc<Locks>, request: Rc<Request>) {
    let drawn = tokio::select! {
        biased;
        _ = request.leaves(|_| bare_grant(&request).is_some()) => return,
        drawn = locks.fence.token(&request, None) => drawn,
    };
    if let (Ok(token), Some(grant)) = (drawn, bare_grant(&request)) {
        let token = Some(token);
        request.enters(Phase::Held(Grant { token, ..grant }));
    }
}
