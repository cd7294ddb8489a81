//! What one process knows of its locks at one server, and the small steps that several files take with it.

use super::legacy::Unlocked;
use super::permit_view::PermitView;
use super::shared_read::SharedReads;
use super::view::View;
use crate::client::fault::Fault;
use crate::client::kv;
use crate::client::link::Link;
use crate::client::route::Priority;
use crate::client::txn::{Objection, Op, Outcome};
use crate::session::manager::{SessionManager, Subscriber};
use crate::session::sessions::Sessions;
use crate::session::suspects::Suspects;
use futures_util::future::OptionFuture;
use ipc_mutex_admission::Lines;
use ipc_mutex_admission::slots::{Slot, Slots};
use ipc_mutex_backend::{Context, LockRequest, Owner, Stage};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::time::Moment;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashSet};
use std::ops::Range;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, OwnedMutexGuard, OwnedSemaphorePermit};

/// How often a step is repeated at once because the lock was not as it was read.
const AT_ONCE: u32 = 20;
/// How often in all, before an error says so.
const PERSISTENCE: u32 = 200;
/// Pause before each other time.
const PAUSE: Duration = Duration::from_millis(50);

/// A lock, and who asks for it.
type RecordKey = (Arc<str>, Owner);

pub fn record_key(request: &LockRequest) -> RecordKey {
    (request.id.clone(), request.owner.clone())
}

/// The keys of all lock requests for one lock.
pub fn records_of(id: &Arc<str>) -> Range<RecordKey> {
    (id.clone(), Owner("".into()))..(id.clone(), Owner("~".into()))
}

/// All mutexes of this process at one server.
pub struct Mutexes {
    /// For the tasks that run beside.
    pub me: Weak<Mutexes>,
    pub link: Rc<Link>,
    pub context: Context,
    pub session: Rc<SessionManager>,
    pub suspects: Rc<Suspects>,
    /// Everything that this process has asked for and not given back, lock by lock.
    pub records: RefCell<BTreeMap<RecordKey, Rc<RequestRecord>>>,
    pub slots: Slots,
    pub unlocked: RefCell<Unlocked>,
    /// The last lock that was new to this process had no leader key, as is usual with one lock per record. Then the next one is taken without a read.
    /// Where locks are in use, reading first is cheaper: a transaction that is refused still goes into Consul's log.
    expects_unused: [Cell<bool>; 2],
    pub shared_reads: SharedReads,
    pub lines: Lines<PermitView>,
    /// What blocking queries are on, see [`super::watch`], and whether there will be more soon.
    pub watched: RefCell<HashSet<Watched>>,
    pub watches_soon: Cell<bool>,
}

/// Something that this process depends on: as long as all is well, what is at the path names the session.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Watched {
    pub path: String,
    pub session: String,
}

/// What this process knows of one lock request: enough to undo it, and no more than the server would confirm.
#[derive(Debug, Default)]
pub struct RequestRecord {
    /// Held while a request that writes is under way, also when nobody waits for its answer any more.
    writing: Arc<Mutex<()>>,
    /// A request that writes got no answer, and may still take effect.
    doubtful: Cell<bool>,
    /// The server may have something of it: a request that writes was carried out, or may have been, or a look has found it.
    pub is_known: Cell<bool>,
    pub hold: RefCell<Option<Hold>>,
    /// The lock as it was when this hold began, if that is enough to leave it: nobody else was there or waited, or it is known who comes next.
    pub view: RefCell<Option<Rc<View>>>,
    /// Its release is under way, and how that goes says what became of the hold.
    pub leaving: Cell<bool>,
}

/// The right to write for one lock request. Its release waits until this is dropped.
pub struct Writer {
    record: Rc<RequestRecord>,
    _turn: OwnedMutexGuard<()>,
}

/// What a transaction of a lock request is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Write {
    Take,
    Leave,
    /// It only gives something up, and may share its message with others.
    LeaveWithOthers,
}

/// A hold that the server has confirmed.
#[derive(Debug, Clone)]
pub struct Hold {
    pub request: Rc<LockRequest>,
    pub slot: Slot,
    /// That of the leader key, or of the reader's key: the fencing token.
    pub index: u64,
    pub since: Moment,
    /// For a reader: the session that has the leader key locked for all readers.
    pub group: Option<String>,
}

impl Mutexes {
    pub fn new(session: &Rc<SessionManager>, suspects: Rc<Suspects>, context: Context) -> Rc<Self> {
        let mutexes = Rc::new_cyclic(|me| Self {
            me: me.clone(),
            link: session.link.clone(),
            context,
            session: session.clone(),
            suspects,
            records: RefCell::default(),
            slots: Slots::default(),
            unlocked: RefCell::default(),
            expects_unused: Default::default(),
            shared_reads: SharedReads::default(),
            lines: Lines::default(),
            watched: RefCell::default(),
            watches_soon: Cell::new(false),
        });
        session.subscribe(Rc::downgrade(&mutexes));
        mutexes
    }

    /// Names that Consul may refuse have their own expectation, so none is locked before one was read: some versions refuse only the read.
    pub fn expects_unused(&self, id: &str) -> &Cell<bool> {
        &self.expects_unused[usize::from(kv::may_be_refused(id))]
    }

    pub fn holds(&self) -> Vec<Hold> {
        let records = self.records.borrow();
        records.values().filter_map(|record| record.hold()).collect()
    }

    pub fn lose(&self, request: &LockRequest, why: &str) {
        let why = format!("{why} (Consul at {})", self.link.peer.name);
        self.context.lose(request, &why, None);
    }

    /// Comes back when it makes sense to read again, after `in_vain` steps that were refused, the last for this reason.
    pub async fn read_again(&self, in_vain: &mut u32, why: &[Objection]) -> Result<()> {
        *in_vain += 1;
        if *in_vain > PERSISTENCE {
            let message = format!(
                "Consul at {}: the lock changed during every attempt",
                self.link.peer.name
            );
            let why = why.first().map_or("no reason given", |why| why.what.as_str());
            return Err(Error::new(Kind::Connect, message).because(why));
        }
        if *in_vain > AT_ONCE {
            clock::sleep(PAUSE).await;
        }
        Ok(())
    }

    pub fn record(&self, request: &LockRequest) -> Rc<RequestRecord> {
        self.records
            .borrow_mut()
            .entry(record_key(request))
            .or_default()
            .clone()
    }

    /// Whether this process has asked for the lock, and not given it back.
    pub fn has_records(&self, id: &Arc<str>) -> bool {
        self.records.borrow().range(records_of(id)).next().is_some()
    }

    /// Nothing of this lock request is at the server.
    pub fn forget(&self, request: &LockRequest) {
        self.records.borrow_mut().remove(&record_key(request));
    }

    /// Waits for requests of this lock request that are under way, and makes sure that none takes effect later.
    pub async fn settle(&self, record: &RequestRecord, sessions: &Rc<Sessions>) -> Result<()> {
        drop(record.writing.lock().await);
        if record.doubtful.get() {
            if !sessions.write_fence(&self.link, &self.context.identity).await? {
                self.session.end(sessions, "the session ended");
            }
            record.doubtful.set(false);
        }
        Ok(())
    }

    /// Sends a transaction of this lock request, alone among those of the lock request and to its end, whoever waits for it.
    pub async fn write(&self, record: &Rc<RequestRecord>, ops: Vec<Op>, kind: Write) -> Result<Outcome, Fault> {
        let taking = OptionFuture::from((kind == Write::Take).then(|| self.link.taking.clone().acquire_owned())).await;
        self.write_for(vec![record.writer().await], ops, kind, taking.and_then(Result::ok))
            .await
    }

    /// [`Self::write`] for several lock requests. The `turn` ends with the answer.
    pub async fn write_for(
        &self,
        writers: Vec<Writer>,
        ops: Vec<Op>,
        kind: Write,
        turn: Option<OwnedSemaphorePermit>,
    ) -> Result<Outcome, Fault> {
        let link = self.link.clone();
        let task = tokio::task::spawn_local(async move {
            let _turn = turn;
            let answer = match kind {
                Write::LeaveWithOthers => link.txn_with_others(Priority::Call, ops).await,
                Write::Take | Write::Leave => link.txn(Priority::Call, &ops).await,
            };
            for Writer { record, .. } in &writers {
                if matches!(&answer, Err(fault) if fault.unanswered) {
                    record.doubtful.set(true);
                }
                // Also if it was refused: a balancer may have sent it twice.
                if record.doubtful.get() || answer.is_ok() {
                    record.is_known.set(true);
                }
            }
            answer
        });
        // It fails only when the runtime ends.
        task.await.unwrap_or_else(|_| Err(self.link.closed()))
    }
}

impl Subscriber for Mutexes {
    /// Every hold is lost, and every waiter needs a new place.
    fn session_ended(&self, why: &str) {
        // Until they are destroyed, they lock these keys, and what was sent under them can make more.
        self.slots.spoil_all();
        for record in self.records.borrow().values() {
            // Whoever has not been told of the grant asks again.
            let Some(hold) = record.hold.take().filter(|hold| hold.request.stage() == Stage::Held) else {
                continue;
            };
            if record.leaving.get() {
                // Its release finds nothing, and must not take that for its own work.
                hold.request.ended();
            }
            self.lose(&hold.request, why);
        }
    }

    fn may_have_keys(&self) -> bool {
        !self.records.borrow().is_empty()
    }

    fn groups(&self) -> Vec<String> {
        self.holds().into_iter().filter_map(|hold| hold.group).collect()
    }
}

impl RequestRecord {
    pub async fn writer(self: &Rc<Self>) -> Writer {
        Writer {
            record: self.clone(),
            _turn: self.writing.clone().lock_owned().await,
        }
    }

    pub fn hold(&self) -> Option<Hold> {
        self.hold.borrow().clone()
    }
}

impl Hold {
    pub fn age(&self) -> Duration {
        clock::now().since(self.since)
    }
}
