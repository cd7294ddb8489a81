//! The concurrent requests and releases for one semaphore share a script. Batches go over one connection in order, without awaiting answers.
//!
//! Concurrent requests can still change their order when a script is repeated (a reconnect, a resharding, `SCRIPT FLUSH`), or when other calls
//! saturate the connection.

use super::answer;
use super::channel::channel;
use super::groups::Step;
use super::locks::Locks;
use super::scripts::main_key;
use crate::client::Reply;
use crate::client::fault::Fault;
use crate::client::link::Live;
use ipc_mutex_backend::{Batcher, Exchange, LockRequest, Owner, Part};
use ipc_mutex_core::error::{Error, Kind};
use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use tokio::sync::{Mutex, watch};

/// How many calls share a script. The server does nothing else meanwhile.
const LARGEST: usize = 100;

pub(super) struct Batches {
    locks: Weak<Locks>,
    /// The semaphores with a call under way.
    batchers: RefCell<HashMap<Arc<str>, Weak<Batcher<Semaphore>>>>,
    /// The connections that have been [prepared](Semaphore::prepare).
    prepared: RefCell<Vec<Weak<Live>>>,
}

impl Batches {
    pub fn new(locks: Weak<Locks>) -> Self {
        Self {
            locks,
            batchers: RefCell::default(),
            prepared: RefCell::default(),
        }
    }

    /// Takes its place in the next batch when it is first polled. The reply is what a script for this call alone would give.
    pub async fn call(&self, step: Step, request: &Rc<LockRequest>) -> Result<Reply, Fault> {
        let batcher = self.batcher(&request.id);
        let under_way = batcher.exchange.under_way.clone();
        // Waits until the owner's earlier call has ended.
        // Its batch may be repeated after the caller has given up, and a repetition that follows the caller's release could take permits again.
        while !under_way.send_if_modified(|owners| owners.insert(request.owner.clone())) {
            let _ = under_way.subscribe().changed().await;
        }
        let request = request.clone();
        let answer = batcher
            .submit(Item {
                step,
                request,
                under_way,
            })
            .await;
        answer.map_err(|_| Error::new(Kind::Server, "a call for permits ended without an answer of Redis"))?
    }

    fn batcher(&self, id: &Arc<str>) -> Rc<Batcher<Semaphore>> {
        if let Some(batcher) = self.batchers.borrow().get(id).and_then(Weak::upgrade) {
            return batcher;
        }
        let semaphore = Semaphore {
            locks: self.locks.clone(),
            id: id.clone(),
            key: main_key(id),
            preparing: Mutex::default(),
            under_way: watch::Sender::default(),
        };
        let batcher = Batcher::new(semaphore, usize::MAX);
        self.batchers.borrow_mut().insert(id.clone(), Rc::downgrade(&batcher));
        batcher
    }
}

struct Item {
    step: Step,
    request: Rc<LockRequest>,
    under_way: watch::Sender<HashSet<Owner>>,
}

impl Drop for Item {
    fn drop(&mut self) {
        self.under_way
            .send_if_modified(|owners| owners.remove(&self.request.owner));
    }
}

struct Semaphore {
    locks: Weak<Locks>,
    id: Arc<str>,
    key: String,
    /// Fair, so batches pass in order.
    preparing: Mutex<()>,
    /// The owners that have an [`Item`].
    under_way: watch::Sender<HashSet<Owner>>,
}

impl Semaphore {
    /// Connects, loads the script and subscribes. Otherwise a request might have to be repeated for one of these steps, and later requests could overtake it.
    async fn prepare(&self, locks: &Locks) -> Result<(), Fault> {
        let _turn = self.preparing.lock().await;
        let prepared = &locks.batches.prepared;
        let is_prepared = |live: &Rc<Live>| prepared.borrow().iter().any(|known| known.as_ptr() == Rc::as_ptr(live));
        let current = locks.client.node_for(&self.key).foreground.current();
        if current.as_ref().is_some_and(is_prepared) {
            return Ok(());
        }
        let empty = |_: &Live| locks.calls.batch(&self.id, &[], &[], None);
        let Reply { node, live, .. } = locks.client.call(&self.key, empty).await?;
        match node.foreground.listen(&live).await {
            Err(fault) if fault.is_outage() => return Err(fault),
            Ok(()) if !is_prepared(&live) => {
                prepared.borrow_mut().retain(|known| known.strong_count() > 0);
                prepared.borrow_mut().push(Rc::downgrade(&live));
            }
            // A refused subscription concerns only the requests that have to wait, and these subscribe again.
            Ok(()) | Err(_) => {}
        }
        Ok(())
    }

    /// Gives a reply for each of the `parts` that remain, in their new order.
    async fn exchange(&self, locks: &Locks, parts: &mut Vec<Part<Self>>) -> Result<Vec<Reply>, Fault> {
        if parts.iter().any(|part| part.item.step == Step::Acquire) {
            while_wanted(parts, self.prepare(locks)).await?;
        }
        parts.retain(|part| !part.is_abandoned());
        parts.sort_by_key(|part| part.item.step);
        let all = Vec::from_iter(parts.iter().map(|part| part.item.request.clone()));
        let (releases, requests) = all.split_at(parts.partition_point(|part| part.item.step == Step::Release));
        requests.iter().for_each(|request| request.sent());
        let call = |live: &Live| locks.calls.batch(&self.id, releases, requests, channel(live));
        let reply = while_wanted(parts, locks.client.call(&self.key, call)).await?;
        let values = answer::split(&reply.value, all.len()).ok_or_else(|| reply.node.peer.unexpected())?;
        let replies = values.map(|value| Reply {
            value,
            sent: reply.sent,
            node: reply.node.clone(),
            live: reply.live.clone(),
        });
        Ok(replies.collect())
    }
}

impl Exchange for Semaphore {
    type Item = Item;
    type Answer = Result<Reply, Fault>;

    fn fitting<'a>(&self, waiting: impl Iterator<Item = &'a Item>) -> usize {
        waiting.take(LARGEST).count()
    }

    async fn send(&self, mut parts: Vec<Part<Self>>) {
        let Some(locks) = self.locks.upgrade() else { return };
        match self.exchange(&locks, &mut parts).await {
            Ok(replies) => parts
                .into_iter()
                .zip(replies)
                .for_each(|(part, reply)| part.answer(Ok(reply))),
            Err(fault) => parts.into_iter().for_each(|part| part.answer(Err(fault.clone()))),
        }
    }
}

impl Drop for Semaphore {
    fn drop(&mut self) {
        if let Some(locks) = self.locks.upgrade() {
            locks.batches.batchers.borrow_mut().remove(&self.id);
        }
    }
}

/// Drops `work` when all callers have given up. So batches neither pile up in an outage, nor reconnect a closed client.
pub(super) async fn while_wanted<T>(
    parts: &mut [Part<impl Exchange>],
    work: impl Future<Output = Result<T, Fault>>,
) -> Result<T, Fault> {
    let abandoned = async {
        for part in parts {
            part.abandoned().await;
        }
    };
    tokio::select! {
        biased;
        () = abandoned => Err(Error::new(Kind::Connect, "all callers have given up").into()),
        outcome = work => outcome,
    }
}
