//! What a process learns about a lock while it holds it: that the hold is gone, and who comes next.
//!
//! A hold that lasts is watched, so that its loss is known at once and not with the next renewal. And whoever knows the
//! first waiter hands over in one transaction rather than two: a waiter that was first once stays first until it goes, so
//! the knowledge cannot be wrong, only outdated, and the transaction checks that. A hold that was waited for looks for its
//! successor at once, any other one after a moment; short uncontended holds cost nothing. A reader does not look: there may be
//! thousands, of whom only the last needs to know.

use super::bundle::pair;
use super::fault::Fault;
use super::keys::{Keys, Pair, SHARED, value_of};
use super::store::{Etcd, Hold};
use super::view::Contender;
use super::watch::{MENDING, Watcher};
use crate::backend::slots::Slot;
use crate::backend::{Identity, LockRequest, Owner};
use crate::clock;
use crate::core::mode::Mode;
use etcd_client::{KeyValue, Txn, TxnOp};
use futures_util::future::OptionFuture;
use std::mem::replace;
use std::rc::{Rc, Weak};
use std::time::Duration;
use tokio::task::JoinSet;

/// A hold that lasts longer than this is watched.
const SHORT: Duration = Duration::from_millis(100);
/// Before another look when the server did not answer.
const PATIENCE: Duration = Duration::from_secs(1);

impl Etcd {
    /// Notes the grant and begins to watch it. `is_contended`: others held the lock, or waited, and may want it again.
    pub fn granted(&self, who: &Contender<'_>, revision: i64, lease: i64, is_contended: bool) {
        let (ask, mut watch) = (who.ask, JoinSet::new());
        watch.spawn_local(watch_over(self.me.clone(), ask.clone(), who.slot.clone(), is_contended));
        let hold = Hold {
            ask: ask.clone(),
            revision,
            lease,
            since: clock::now(),
            successor: None,
            is_leaving: false,
            _watch: watch,
        };
        self.holds.borrow_mut().insert(ask.owner.clone(), hold);
    }

    /// Forgets a hold that the server no longer has. `None` if it is being given back: that is no loss.
    pub fn forget_hold(&self, owner: &Owner) -> Option<Hold> {
        let mut holds = self.holds.borrow_mut();
        holds.get(owner).filter(|hold| !hold.is_leaving)?;
        holds.remove(owner)
    }

    pub fn lose(&self, hold: &Hold, why: &str) {
        if hold.is_leaving {
            // Its release finds nothing, and must not take that for its own work.
            hold.ask.ended();
        }
        let why = format!("{why} (etcd at {})", self.link.peer());
        self.context.lose(&hold.ask, &why, None);
    }

    /// What `change` gives, if the hold is still known.
    fn change_hold<T>(&self, owner: &Owner, change: impl FnOnce(&mut Hold) -> T) -> Option<T> {
        self.holds.borrow_mut().get_mut(owner).map(change)
    }
}

/// Whether the lock's main key, and the reader's own, are as `ask` needs them for its hold.
pub fn stands(ask: &LockRequest, identity: &Identity, main: Option<&KeyValue>, reader: Option<&KeyValue>) -> bool {
    main.is_some_and(|main| match ask.mode {
        Mode::Exclusive => main.value() == value_of(ask, identity),
        Mode::Shared => main.value() == SHARED && reader.is_some(),
    })
}

/// Runs as long as the hold. Keeps no backend alive while it only waits.
async fn watch_over(etcd: Weak<Etcd>, ask: Rc<LockRequest>, slot: Slot, is_contended: bool) {
    let keys = Keys::new(&ask.id);
    let watching = Watching { etcd, ask, keys, slot };
    // In a busy queue most holds are over before a watch of them would pay; one look finds the next waiter.
    let is_shared = watching.ask.mode == Mode::Shared;
    if !is_contended || is_shared || matches!(watching.look().await, Ok((_, true))) {
        clock::sleep(SHORT).await;
    }
    loop {
        match watching.round().await {
            Ok(()) => clock::sleep(MENDING).await,
            Err(Some(_)) => clock::sleep(PATIENCE).await,
            Err(None) => return,
        }
    }
}

/// `Err(None)`: there is nothing left to watch.
type Watched<T> = Result<T, Option<Fault>>;

struct Watching {
    etcd: Weak<Etcd>,
    ask: Rc<LockRequest>,
    keys: Keys,
    slot: Slot,
}

impl Watching {
    fn etcd(&self) -> Watched<Rc<Etcd>> {
        self.etcd.upgrade().ok_or(None)
    }

    /// Looks whether the hold stands, and who waits first for an exclusive one. Gives the revision of that, and whether anybody waits.
    async fn look(&self) -> Watched<(i64, bool)> {
        let etcd = self.etcd()?;
        let owner = &self.ask.owner;
        let own = match self.ask.mode {
            Mode::Exclusive => self.keys.first_waiter(),
            Mode::Shared => TxnOp::get(self.keys.reader(&self.slot), None),
        };
        let txn = Txn::new().and_then([TxnOp::get(&*self.keys.main, None), own]);
        let answer = etcd.read(txn).await?;
        let answers = answer.response.op_responses();
        if !stands(&self.ask, &etcd.context.identity, pair(&answers, 0), pair(&answers, 1)) {
            if let Some(hold) = etcd.forget_hold(owner) {
                etcd.lose(&hold, "its key is gone");
            }
            return Err(None);
        }
        let first = pair(&answers, 1)
            .filter(|_| self.ask.mode == Mode::Exclusive)
            .map(Pair::from);
        let has_successor = first.is_some();
        let lease = pair(&answers, 0).map_or(0, KeyValue::lease);
        let before = etcd.change_hold(owner, |hold| {
            hold.successor = first;
            replace(&mut hold.lease, lease)
        });
        if before.is_some_and(|before| before != lease) {
            // Another process has put the readers' main key under a lease that all keep alive, and may have gone again.
            let _ = etcd.renew_common(lease).await;
        }
        Ok((answer.revision(), has_successor))
    }

    /// Watches the main key and a reader's own key or, for the next in line, the queue.
    async fn watches(&self) -> Watched<(Watcher, Watcher)> {
        let etcd = self.etcd()?;
        let other = match self.ask.mode {
            Mode::Exclusive => self.keys.queue.clone(),
            Mode::Shared => self.keys.reader(&self.slot),
        };
        let main = etcd.hub.watch(&etcd.link, &self.keys.main).await?;
        Ok((main, etcd.hub.watch(&etcd.link, &other).await?))
    }

    /// Watches until something happens that needs another look.
    async fn round(&self) -> Watched<()> {
        let beginning = self.etcd()?.beginning.clone();
        let turn = beginning.acquire().await;
        let watches = self.watches().await;
        // Looking after the watches began leaves no gap.
        let (seen, has_successor) = self.look().await?;
        drop(turn);
        let (mut main, other) = watches?;
        let is_shared = self.ask.mode == Mode::Shared;
        let mut other = Some(other).filter(|_| is_shared || !has_successor);
        loop {
            let (change, is_own) = tokio::select! {
                biased;
                change = main.next() => (change, true),
                Some(change) = OptionFuture::from(other.as_mut().map(Watcher::next)) => (change, is_shared),
            };
            match change {
                // What the look has seen already.
                Some(change) if change.revision <= seen => {}
                // The first one that comes to an empty queue is the first waiter.
                Some(change) if !is_own => {
                    if change.now.is_some() {
                        let owner = &self.ask.owner;
                        self.etcd()?.change_hold(owner, |hold| hold.successor = change.now);
                        other = None;
                    }
                }
                // A watch broke, or one of our keys changed.
                Some(_) | None => return Ok(()),
            }
        }
    }
}
