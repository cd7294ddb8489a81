//! One etcd (cluster), as a process uses it: what the process has there, and its transactions.

use super::bundle::{self, Answer, Bundles};
use super::common::Commons;
use super::fault::{Fault, unreachable};
use super::keys::{self, Pair};
use super::lease::{Purpose, Renewal, grant, revoke, whole_seconds};
use super::legacy::Contention;
use super::link::Link;
use super::login::Connection;
use super::turns::{Turns, Urgency};
use super::watch::Hub;
use crate::backend::slots::Slots;
use crate::backend::{Background, Context, LockRequest, Owner};
use crate::clock;
use crate::core::time::Moment;
use crate::url::Server;
use etcd_client::{GetOptions, GetResponse, Txn, TxnResponse};
use futures_util::future::{LocalBoxFuture, OptionFuture};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, Semaphore, watch};
use tokio::task::JoinSet;

/// Holds per read: etcd takes 128 operations in one transaction by default, and a shared hold needs two.
const HOLDS_PER_READ: usize = 60;
/// Holds that begin to be watched at a time.
const BEGINNING: usize = 20;
/// Waiters that read, or begin to watch, at a time.
const LOOKING: usize = 256;
/// Gaps for 1.1.2 at a time. Each has a lease, whose end costs newer servers a write to their disk, and they serve nobody meanwhile.
const GAPS: usize = 32;

pub struct Etcd {
    /// For the tasks that run beside.
    pub me: Weak<Etcd>,
    pub context: Context,
    pub ttl: Duration,
    /// Whether the server may check rights.
    pub has_user: bool,
    pub link: Rc<Link>,
    /// Renewals have a connection of their own, which slow foreground traffic does not hold up.
    pub renewer: Rc<Link>,
    pub hub: Hub,
    bundles: Rc<Bundles>,
    pub session: RefCell<Option<Rc<Session>>>,
    /// One at a time opens or checks the session.
    pub opening: Arc<Mutex<()>>,
    pub holds: RefCell<HashMap<Owner, Hold>>,
    /// So many holds begin to be watched at a time: renewals must not queue behind thousands.
    pub beginning: Rc<Semaphore>,
    /// The same for what waiters read and watch.
    pub looking: Semaphore,
    taking: Turns,
    pub releasing: Turns,
    /// For asks that hold nothing, behind thousands of which no release may wait.
    pub withdrawing: Turns,
    pub gaps: Arc<Semaphore>,
    pub messages: RefCell<HashMap<Owner, LastMessage>>,
    pub slots: Slots,
    /// Leases that it keeps alive together with others.
    pub commons: Commons,
    /// How many holds the server is believed to show in one read.
    pub holds_per_read: Cell<usize>,
    /// Exchanges that the end of the session waits for.
    pub background: Background,
    pub contention: Contention,
    /// When the server answered last.
    pub answered: Cell<Option<Moment>>,
}

/// The lease that everything of this process lives under.
#[derive(Debug)]
pub struct Session {
    pub lease: i64,
    /// When the last renewal (or the grant) was sent that is proven.
    pub renewed: Cell<Moment>,
    /// A key that its user may read.
    pub key: String,
    /// Whether the lease has ended, and with it all places in queues.
    pub over: watch::Sender<bool>,
}

/// What the server has of an ask that was granted.
#[derive(Debug)]
pub struct Hold {
    pub ask: Rc<LockRequest>,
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

/// Locked while a message of an ask is under way that may take something for it. Afterwards: the lease that such a message carries which
/// may still arrive, because its answer was lost.
pub type LastMessage = Arc<Mutex<Option<i64>>>;

/// A lease that ends with this value unless it is kept.
pub struct NewLease {
    etcd: Weak<Etcd>,
    pub granted: Renewal,
}

impl NewLease {
    /// It is needed from now on. Somebody else ends it, or its time does.
    pub fn keep(mut self) -> Renewal {
        self.etcd = Weak::new();
        self.granted
    }
}

impl Drop for NewLease {
    fn drop(&mut self) {
        let number = self.granted.lease;
        if let Some(etcd) = self.etcd.upgrade() {
            etcd.clone()
                .background
                .run(async move { revoke(&etcd.link, number).await });
        }
    }
}

impl Etcd {
    pub fn new(server: &Server, context: Context) -> Rc<Self> {
        let ttl = Duration::from_secs(whole_seconds(server.options.ttl).unsigned_abs());
        let patience = server.options.patience();
        let has_user = bundle::has_user(server);
        // A quarter of its time may be too little to connect and log in, and the next renewal goes on at the next address.
        let renewer = Link::new(server, patience.min(ttl / 3), 1, None, None);
        Rc::new_cyclic(|me| Etcd {
            me: me.clone(),
            link: Link::new(
                server,
                patience,
                usize::MAX,
                Some(context.clone()),
                Some(renewer.clone()),
            ),
            renewer,
            context,
            ttl,
            has_user,
            hub: Hub::default(),
            bundles: Bundles::new(server),
            session: RefCell::new(None),
            opening: Arc::default(),
            holds: RefCell::default(),
            beginning: Rc::new(Semaphore::new(BEGINNING)),
            looking: Semaphore::new(LOOKING),
            taking: Turns::new(has_user),
            releasing: Turns::new(has_user),
            withdrawing: Turns::new(has_user),
            gaps: Arc::new(Semaphore::new(GAPS)),
            messages: RefCell::default(),
            slots: Slots::default(),
            commons: Commons::default(),
            holds_per_read: Cell::new(HOLDS_PER_READ),
            background: Background::default(),
            contention: Contention::default(),
            answered: Cell::new(None),
        })
    }

    pub async fn probe(&self) -> Result<(), Fault> {
        probe(&self.link).await?;
        self.answered.set(Some(clock::now()));
        Ok(())
    }

    /// A transaction that only reads.
    pub async fn read(&self, txn: Txn) -> Result<Answer, Fault> {
        Ok(read(&self.link, txn).await?.into())
    }

    /// A transaction that concerns the lock `id` and no other, sent together with those of other locks, or alone without an `id`; and whether it may
    /// have reached the server more than once.
    pub fn send<'a>(
        &'a self,
        id: Option<&'a Arc<str>>,
        txn: impl Fn() -> Txn + 'a,
    ) -> LocalBoxFuture<'a, (Result<Answer, Fault>, bool)> {
        Box::pin(async move {
            let messages = Cell::new(0);
            let result = self
                .link
                .call(async |to: Arc<Connection>| {
                    messages.set(messages.get() + 1);
                    let bundled = OptionFuture::from(id.map(|id| self.bundles.send(&to, id, txn())));
                    let result = match bundled.await.flatten() {
                        Some(result) => result,
                        // A refusal in company has done nothing.
                        None => bundle::send_alone(to, txn()).await.map(Answer::from),
                    };
                    // Nor has one with an old token, and it cannot arrive any more.
                    messages.set(
                        messages.get() - u32::from(result.as_ref().is_err_and(|error| self.link.is_old_token(error))),
                    );
                    result
                })
                .await;
            (result, messages.get() > 1)
        })
    }

    /// Sends a transaction that may take something for an ask, under `lease`, and is harmful if it arrives when the ask was withdrawn.
    ///
    /// It goes on when the ask is withdrawn meanwhile, but is not sent any more, and the release waits for its end. Only if its answer is lost, the release
    /// must leave a tombstone.
    pub async fn take(
        &self,
        (id, owner): (&Arc<str>, &Owner),
        lease: i64,
        txn: Txn,
        urgency: Urgency,
    ) -> Result<Answer, Fault> {
        let turn = self.taking.turn(id, true, urgency).await;
        let is_first = !self.messages.borrow().contains_key(owner);
        let last = self.messages.borrow_mut().entry(owner.clone()).or_default().clone();
        let mut unsure = last.lock_owned().await;
        let (id, owner) = (id.clone(), owner.clone());
        let txn = Rc::new(txn);
        let wanted = Rc::downgrade(&txn);
        let txn_or_nothing = move || wanted.upgrade().map_or_else(Txn::new, Rc::unwrap_or_clone);
        self.to_the_end(async move |etcd| {
            // What was sent before under this lease stays on its way; under another, it can no longer succeed.
            let was_unsure = unsure.replace(lease) == Some(lease);
            let (result, again) = etcd.send(Some(&id), txn_or_nothing).await;
            drop(turn);
            let is_rejected = matches!(result, Err(Fault::Forbidden(_) | Fault::TooMuch(_)));
            // What a full server refuses has arrived, though maybe with effect. A tombstone would have to wait until there is room.
            let is_full = matches!(result, Err(Fault::Full(_)));
            if (result.is_ok() || is_rejected || is_full) && !again && !was_unsure {
                *unsure = None;
                // It has nothing at the server, which would reject clearing away as well, for ever.
                if is_rejected && is_first {
                    etcd.messages.borrow_mut().remove(&owner);
                }
            }
            result
        })
        .await
    }

    /// Not cut off when the ask that it serves is withdrawn: a lease that nobody knows any more would stay for all its time.
    pub async fn new_lease(&self, purpose: Purpose, ttl: Duration) -> Result<NewLease, Fault> {
        let lease = NewLease {
            etcd: self.me.clone(),
            granted: Renewal::granted(purpose.new_number()?, clock::now(), ttl),
        };
        // Of a grant that failed nobody knows whether it arrived: that lease ends too. So does one that nobody waits for any more.
        self.to_the_end(async move |etcd| grant(&etcd.link, lease.granted).await.map(|()| lease))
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

    /// What `work` gives with something that asks share, one of a `line` at a time. Once begun it goes on without its ask: the first of a long line is about to
    /// time out, and if each took its work with it, none would ever be done.
    pub async fn for_all<T: 'static>(
        &self,
        line: &Arc<Mutex<()>>,
        work: impl AsyncFnOnce(&Etcd) -> Result<T, Fault> + 'static,
    ) -> Result<T, Fault> {
        let turn = line.clone().lock_owned().await;
        self.to_the_end(async move |etcd| {
            let _turn = turn;
            work(&etcd).await
        })
        .await
    }

    /// What `work` gives, which goes on if nobody waits for that any more.
    async fn to_the_end<T: 'static>(
        &self,
        work: impl AsyncFnOnce(Rc<Etcd>) -> Result<T, Fault> + 'static,
    ) -> Result<T, Fault> {
        let etcd = self.me.upgrade().ok_or_else(|| self.closed())?;
        self.background.run(work(etcd)).await.map_err(|_| self.closed())?
    }

    pub fn current(&self) -> Option<Rc<Session>> {
        self.session.borrow().clone()
    }

    pub fn closed(&self) -> Fault {
        unreachable(&self.link.peer(), "the connection was closed")
    }
}

/// A read that only a server with a majority behind it answers.
pub async fn probe(link: &Link) -> Result<(), Fault> {
    match get(link, keys::PROBE).await {
        // Rights may be given for some locks only; that this is an etcd and the user is known, we know now.
        Ok(_) | Err(Fault::Forbidden(_)) => Ok(()),
        Err(fault) => Err(fault),
    }
}

/// A linearizable read of one key, without its value.
pub async fn get(link: &Link, key: &str) -> Result<GetResponse, Fault> {
    let options = GetOptions::new().with_count_only();
    link.call(async |to: Arc<Connection>| to.client.kv_client().get(key, Some(options.clone())).await)
        .await
}

/// A transaction that only reads.
pub async fn read(link: &Link, txn: Txn) -> Result<TxnResponse, Fault> {
    link.call(async |to: Arc<Connection>| bundle::read_alone(to, txn.clone()).await)
        .await
}
