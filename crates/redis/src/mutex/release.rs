//! Ending a hold, or leaving the queue.
//!
//! The runtime repeats a release after a failure. It also repeats one that the express lane has sent, if a query or another request for the lock comes
//! before the reply. If a change of the ACL stops the script halfway, the release may report a loss although the hold was intact.

use super::answer;
use super::groups::Step;
use super::locks::Locks;
use super::scripts::main_key;
use ipc_mutex_backend::{LockRequest, Released};
use ipc_mutex_core::error::Result;
use std::rc::Rc;

pub async fn release(locks: &Locks, request: &Rc<LockRequest>) -> Result<Released> {
    if !request.was_sent() {
        return Ok(Released::NotHeld);
    }
    let reply = match request.mode.permits() {
        Some(_) => Box::pin(locks.batches.call(Step::Release, request)).await?,
        None => {
            let turn = locks.sharing.turn();
            let shared = turn.share(Step::Release, request).await?;
            if shared.is_some_and(|reply| answer::released(&reply.value) == Some(true)) {
                return Ok(Released::Freed);
            }
            let key = main_key(&request.id);
            Box::pin(locks.client.call(&key, |_| locks.calls.release(request))).await?
        }
    };
    if reply.value == answer::STOLEN {
        request.robbed();
    }
    match answer::released(&reply.value) {
        Some(true) => Ok(Released::Freed),
        Some(false) => Ok(Released::NotHeld),
        None => Err(reply.node.peer.unexpected()),
    }
}
