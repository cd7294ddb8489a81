//! Locks on etcd 3.4 and later.
//!
//! # What always holds, and where it is kept
//!
//! 1. **Who holds a lock is told by its main key and nothing else** ([`keys`]): it exists while anybody holds the lock. Its value
//!    names the exclusive holder, or says that readers are in, who have a key each. It is only ever changed by a transaction whose conditions
//!    say that it still is what its author read ([`acquire`], [`release`]), but for a theft, which puts it over whatever it says and
//!    deletes the readers' keys. 1.1.2 takes the lock by creating it.
//! 2. **A hold lives under its process's lease** ([`session`]): what a dead process held or waited for goes with its lease. Where readers of several
//!    processes share a lock, the main key lives under a lease that all of them renew ([`common`]).
//! 3. **A hold is believed in for as long as a lease that is proven to be renewed cannot have ended.** An answer to a
//!    keep-alive proves nothing by itself; what does is in [`lease`].
//! 4. **First come, first served**: the queue's order is that of the places' create revisions. A waiter watches the place before its
//!    own; a reader skips other readers. With nobody left before it, it watches the main key ([`acquire`], [`watch`]). Whoever releases gives the
//!    main key to the first waiter, by putting it with that waiter's value and lease and deleting its place, in one transaction. If the first waiter
//!    keeps changing, it only deletes the key, and the queue keeps newcomers out ([`release`]).
//! 5. **A message that arrives late does nothing.** Every exchange may reach the server twice, and after its author gave up ([`link`]). One that may
//!    take something does nothing if a tombstone says that the ask was withdrawn ([`store`]). A theft writes its own tombstone, so it takes effect
//!    once at most ([`acquire`]). No other ask gets the key names of one of which a message may still arrive ([`super::slots`]).
//! 6. **Clearing away ends when the server has confirmed it**, or with the lease. A failure never ends it ([`fault`]).
//! 7. **A fencing token is a revision**: that of the main key's last change or of a reader's key. Revisions only grow.
//!
//! The tests in `interleavings/` try every order in which the messages of two processes can arrive.
//!
//! All that only 1.1.2 needs is in [`legacy`]. [`bundle`] sends short transactions of many locks as one, [`turns`] the others a few at a time; [`hold`] watches
//! what is held, and knows who comes next.

mod acquire;
mod bundle;
mod channel;
mod common;
mod fault;
mod hold;
#[cfg(test)]
mod interleavings;
mod keys;
mod lease;
mod legacy;
mod link;
mod login;
mod release;
mod session;
mod store;
#[cfg(test)]
mod tests;
mod turns;
mod view;
mod watch;

use crate::backend::{
    AcquireError, Attempt, Backend, Context, Grant, LockRequest, Owner, Released, Snapshot, Snapshots,
};
use crate::clock;
use crate::core::lease::LeaseConfig;
use crate::error::{Error, Kind, Result};
use crate::url::Server;
use async_trait::async_trait;
use bundle::pairs;
use etcd_client::{KeyValue, Txn, TxnOp};
use futures_util::stream::{self, StreamExt};
use keys::{Keys, SHARED, info_of};
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use store::Etcd;
use tokio::time::{Instant, timeout, timeout_at};

/// How long to find out what a server is that is not etcd, or a tenth of `connect_timeout` if that is more.
const DOUBT: Duration = Duration::from_millis(500);
/// For how long an answer counts as a sign of life.
const RECENTLY: Duration = Duration::from_millis(100);
/// How many keys are read together where there may be many.
const PAGE: u32 = 1000;

/// Reaches the server, checks user and password, and that it can serve reads.
///
/// The session begins with the first acquire. Errors: `Connect`, `Auth`, `Tls`, `Server`.
pub async fn connect(server: &Server, context: Context) -> Result<Rc<dyn Backend>> {
    Ok(open(server, context).await?)
}

async fn open(server: &Server, context: Context) -> Result<Rc<Etcd>> {
    let deadline = Instant::now() + server.options.patience();
    let etcd = Etcd::new(server, context);
    match etcd.probe().await {
        Ok(()) => Ok(etcd),
        Err(fault) => Err(name_stranger(fault.into(), server, deadline).await),
    }
}

/// A connection that was made and cut may have been made with something else than etcd.
async fn name_stranger(error: Error, server: &Server, deadline: Instant) -> Error {
    if error.kind != Kind::Connect {
        return error;
    }
    let limit = DOUBT.max(server.options.connect_timeout / 10);
    let identify = |address| channel::identify(address, &server.options, limit);
    let mut found = pin!(stream::iter(&server.addresses).filter_map(identify));
    // Later, whoever waits for us would hear nothing at all.
    let better = timeout_at(deadline, found.next()).await;
    better.ok().flatten().unwrap_or(error)
}

#[async_trait(?Send)]
impl Backend for Etcd {
    fn terms(&self) -> LeaseConfig {
        LeaseConfig {
            ttl: self.ttl,
            renew_every: self.ttl / 3,
        }
    }

    fn answered_recently(&self) -> bool {
        self.answered.get().is_some_and(|at| clock::now().since(at) < RECENTLY)
    }

    async fn ping(&self) -> Result<()> {
        Ok(self.probe().await?)
    }

    async fn acquire(&self, ask: Rc<LockRequest>) -> Result<Grant, AcquireError> {
        let answer = self.take_lock(&ask).await;
        // Nobody withdraws a try that was refused: what it has on its way must lose its effect here.
        if answer == Err(AcquireError::Busy) && ask.attempt == Attempt::Try && !self.is_settled(&ask.owner) {
            // Never `Unavailable`: asked again, it could get a hold that this message ends when it arrives late.
            self.give_back(&ask)
                .await
                .map_err(|fault| AcquireError::Fatal(fault.into()))?;
        }
        answer
    }

    async fn release(&self, ask: Rc<LockRequest>) -> Result<Released> {
        Ok(self.give_back(&ask).await?)
    }

    async fn renew(&self, asks: Vec<Rc<LockRequest>>) -> Result<Vec<Owner>> {
        self.renew_all(asks).await
    }

    async fn query(&self, id: Arc<str>) -> Result<Snapshot> {
        let keys = Keys::new(&id);
        let reads = [
            TxnOp::get(&*keys.main, None),
            keys::all(&keys.readers),
            keys::all(&keys.queue),
        ];
        let answers = self.read(Txn::new().and_then(reads)).await?.response.op_responses();
        Ok(shown([0, 1, 2].map(|index| pairs(&answers, index))))
    }

    /// As of one revision.
    async fn list(&self, _known: BTreeSet<Arc<str>>) -> Result<Snapshots> {
        let mut locks: BTreeMap<Arc<str>, [Vec<KeyValue>; 3]> = BTreeMap::new();
        let (mut from, mut as_of) = (keys::PROBE.as_bytes().to_vec(), 0);
        loop {
            let answer = self.read(Txn::new().and_then([keys::every(from, as_of, PAGE)])).await?;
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

    async fn close(&self) {
        // Errors are of no interest: what is left ends with the lease.
        let _ = timeout(self.link.limit, self.end()).await;
        self.hub.close();
    }
}

/// What the keys of one lock tell, in the order of [`keys::Part`] and of age. A holder or waiter that is 1.1.2 shows as an exclusive holder of whom
/// nothing is known, or not at all.
fn shown([main, readers, waiters]: [&[KeyValue]; 3]) -> Snapshot {
    let info =
        |pair: &KeyValue, token: Option<i64>| info_of(pair.value(), token.map(i64::unsigned_abs)).unwrap_or_default();
    let reader = |pair: &KeyValue| info(pair, Some(pair.create_revision()));
    let held = match main {
        [main] if main.value() == SHARED => readers.iter().map(reader).collect(),
        main => main.iter().map(|main| info(main, Some(main.mod_revision()))).collect(),
    };
    let pending = waiters.iter().map(|waiter| info(waiter, None)).collect();
    Snapshot { held, pending }
}
