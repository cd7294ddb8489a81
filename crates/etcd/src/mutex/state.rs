//! What one process knows of its locks at one cluster: its holds, and the messages that may still arrive.

use super::legacy::Contention;
use super::permit_releases::PermitReleases;
use super::permit_view::PermitView;
use crate::client::bundle::Answer;
use crate::client::cluster::Cluster;
use crate::client::fault::Fault;
use crate::client::kv::Pair;
use crate::client::limiter::{Limiter, Turn, Urgency};
use crate::session::common_leases::CommonLeases;
use crate::session::manager::{SessionManager, Subscriber};
use etcd_client::Txn;
use ipc_mutex_admission::Lines;
use ipc_mutex_admission::slots::Slots;
use ipc_mutex_backend::{Batcher, Context, LockRequest, Owner};
use ipc_mutex_core::time::Moment;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use tokio::sync::{Mutex, OwnedMutexGuard, Semaphore};
use tokio::task::JoinSet;

/// Holds per read: etcd takes 128 operations in one transaction by default, and a shared hold needs two.
const HOLDS_PER_READ: usize = 60;
/// Holds that begin to be watched at a time.
const BEGINNING: usize = 20;
/// Waiters that read, or begin to watch, at a time.
const LOOKING: usize = 256;
/// Gaps for 1.1.2 at a time. Each has a lease, whose end costs newer servers a write to their disk, and they serve nobody meanwhile.
const GAPS: usize = 32;

pub struct Mutexes {
    /// For the tasks that run beside.
    pub me: Weak<Mutexes>,
    pub context: Context,
    pub cluster: Rc<Cluster>,
    pub session: Rc<SessionManager>,
    /// Leases that it keeps alive together with others.
    pub commons: Rc<CommonLeases>,
    pub holds: RefCell<HashMap<Owner, Hold>>,
    /// So many holds begin to be watched at a time: renewals must not queue behind thousands.
    pub beginning: Rc<Semaphore>,
    /// The same for what waiters read and watch.
    pub looking: Semaphore,
    pub taking: Limiter,
    pub releasing: Limiter,
    /// For requests that hold nothing, behind thousands of which no release may wait.
    pub withdrawing: Limiter,
    pub gaps: Arc<Semaphore>,
    pub messages: RefCell<HashMap<Owner, LastMessage>>,
    pub slots: Slots,
    /// How many holds the server is believed to show in one read.
    pub holds_per_read: Cell<usize>,
    pub contention: Contention,
    pub lines: Lines<PermitView>,
    pub permit_releases: Rc<Batcher<PermitReleases>>,
}

/// What the server has of a request that was granted.
#[derive(Debug)]
pub struct Hold {
    pub request: Rc<LockRequest>,
    /// The last one at which the server is known to have had it: that of the grant, or of a renewal.
    pub revision: i64,
    /// The lease of the lock's main key, as it was last seen: the session's, or one that all readers keep alive.
    pub lease: i64,
    pub since: Moment,
    /// Who comes next, as far as is known.
    pub successor: Option<Pair>,
    /// It is being given back: that its keys go is no loss.
    pub is_leaving: bool,
    /// The task that watches it, which ends with this.
    pub _watch: JoinSet<()>,
}

/// Locked while a message of a request is under way that may take something for it. Afterwards: the lease that such a message carries which
/// may still arrive, because its answer was lost.
pub type LastMessage = Arc<Mutex<Option<i64>>>;

/// The right to send a message for one request. Its release waits until this is dropped.
pub struct Sender {
    owner: Owner,
    is_first: bool,
    unsure: OwnedMutexGuard<Option<i64>>,
}

impl Mutexes {
    pub fn new(session: &Rc<SessionManager>, context: Context) -> Rc<Self> {
        let has_user = session.cluster.has_user;
        let mutexes = Rc::new_cyclic(|me| Self {
            me: me.clone(),
            context,
            cluster: session.cluster.clone(),
            session: session.clone(),
            commons: CommonLeases::new(session.cluster.clone()),
            holds: RefCell::default(),
            beginning: Rc::new(Semaphore::new(BEGINNING)),
            looking: Semaphore::new(LOOKING),
            taking: Limiter::new(has_user),
            releasing: Limiter::new(has_user),
            withdrawing: Limiter::new(has_user),
            gaps: Arc::new(Semaphore::new(GAPS)),
            messages: RefCell::default(),
            slots: Slots::default(),
            holds_per_read: Cell::new(HOLDS_PER_READ),
            contention: Contention::default(),
            lines: Lines::default(),
            permit_releases: PermitReleases::batcher(session.cluster.clone()),
        });
        session.subscribe(Rc::downgrade(&mutexes));
        mutexes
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
            hold.request.ended();
        }
        let why = format!("{why} (etcd at {})", self.cluster.link.peer());
        self.context.lose(&hold.request, &why, None);
    }

    /// What `change` gives, if the hold is still known.
    pub fn change_hold<T>(&self, owner: &Owner, change: impl FnOnce(&mut Hold) -> T) -> Option<T> {
        self.holds.borrow_mut().get_mut(owner).map(change)
    }

    /// Sends a transaction that may take something for a request, under `lease`, and is harmful if it arrives when the request was withdrawn.
    ///
    /// It goes on when the request is withdrawn meanwhile, but is not sent any more, and the release waits for its end. Only if its answer is lost, the release
    /// must leave a tombstone.
    pub async fn take(
        &self,
        (id, owner): (&Arc<str>, &Owner),
        lease: i64,
        txn: Txn,
        urgency: Urgency,
    ) -> Result<Answer, Fault> {
        let turn = self.taking.turn(id, true, urgency).await;
        let sender = self.sender(owner).await;
        self.take_for(vec![sender], Some(id.clone()), lease, txn, turn).await
    }

    /// Resolves when no message of this request is under way.
    pub async fn sender(&self, owner: &Owner) -> Sender {
        let is_first = !self.messages.borrow().contains_key(owner);
        let last = self.messages.borrow_mut().entry(owner.clone()).or_default().clone();
        Sender {
            owner: owner.clone(),
            is_first,
            unsure: last.lock_owned().await,
        }
    }

    /// [`Self::take`] for several requests. With the lock's `id`, the transaction may travel in a bundle.
    pub async fn take_for(
        &self,
        mut senders: Vec<Sender>,
        id: Option<Arc<str>>,
        lease: i64,
        txn: Txn,
        turn: Turn,
    ) -> Result<Answer, Fault> {
        let txn = Rc::new(txn);
        let wanted = Rc::downgrade(&txn);
        let txn_or_nothing = move || wanted.upgrade().map_or_else(Txn::new, Rc::unwrap_or_clone);
        let mutexes = self.me.upgrade().ok_or_else(|| self.cluster.closed())?;
        self.cluster
            .to_the_end(async move {
                // What was sent before under this lease stays on its way; under another, it can no longer succeed.
                let were_unsure = Vec::from_iter(
                    senders
                        .iter_mut()
                        .map(|sender| sender.unsure.replace(lease) == Some(lease)),
                );
                let (result, again) = mutexes.cluster.send(id.as_ref(), txn_or_nothing).await;
                drop(turn);
                let is_rejected = matches!(result, Err(Fault::Forbidden(_) | Fault::TooMuch(_)));
                // What a full server refuses has arrived, though maybe with effect. A tombstone would have to wait until there is room.
                let is_full = matches!(result, Err(Fault::Full(_)));
                let has_arrived = (result.is_ok() || is_rejected || is_full) && !again;
                for (mut sender, was_unsure) in senders.into_iter().zip(were_unsure) {
                    if has_arrived && !was_unsure {
                        *sender.unsure = None;
                        // It has nothing at the server, which would reject clearing away as well, for ever.
                        if is_rejected && sender.is_first {
                            mutexes.messages.borrow_mut().remove(&sender.owner);
                        }
                    }
                }
                result
            })
            .await
    }

    /// Whether nothing can arrive any more that may take something for this refused try. Then, as it has no key, there is nothing left to know of it.
    pub fn is_settled(&self, owner: &Owner) -> bool {
        let mut messages = self.messages.borrow_mut();
        let last = messages.get(owner);
        let is_settled = last.is_none_or(|last| last.try_lock().is_ok_and(|unsure| unsure.is_none()));
        if is_settled {
            messages.remove(owner);
            self.slots.leave(owner);
        }
        is_settled
    }
}

impl Subscriber for Mutexes {
    fn session_ended(&self) {
        for hold in self.holds.take().values() {
            self.lose(hold, "the etcd lease of this process has ended");
        }
    }
}
