//! What one process knows and has at one server, and the small steps that several files take with it.

use super::http::txn::{Objection, Op, Outcome};
use super::http::{Fault, Lane, Link};
use super::legacy::Unlocked;
use super::session::{self, Sessions};
use super::sight::Sights;
use super::view::View;
use crate::backend::slots::{Slot, Slots};
use crate::backend::{Background, Context, LockRequest, Owner, SingleFlight, Stage};
use crate::clock;
use crate::core::time::Moment;
use crate::error::{Error, Kind, Result};
use crate::options::RemoteOptions;
use crate::url::Server;
use futures_util::future::OptionFuture;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, Notify};

/// How often a step is repeated at once because the lock was not as it was read.
const AT_ONCE: u32 = 20;
/// How often in all, before an error says so.
const PERSISTENCE: u32 = 200;
/// Pause before each other time.
const PAUSE: Duration = Duration::from_millis(50);

/// A lock, and who asks for it.
type TraceKey = (Arc<str>, Owner);

pub fn trace_key(ask: &LockRequest) -> TraceKey {
    (ask.id.clone(), ask.owner.clone())
}

/// The keys of all asks for one lock.
pub fn traces_of(id: &Arc<str>) -> Range<TraceKey> {
    (id.clone(), Owner("".into()))..(id.clone(), Owner("~".into()))
}

/// One Consul server, for all mutexes of this process.
pub struct Consul {
    /// For the tasks that run beside.
    pub me: Weak<Consul>,
    pub link: Rc<Link>,
    pub context: Context,
    pub options: RemoteOptions,
    pub sessions: RefCell<Option<Rc<Sessions>>>,
    pub establishing: SingleFlight<Result<Rc<Sessions>>>,
    /// A renewal that nobody waits for.
    pub catching_up: SingleFlight<()>,
    /// Sessions that are being ended, and keys that are being deleted.
    pub background: Background,
    /// Everything that this process has asked for and not given back, lock by lock.
    pub traces: RefCell<BTreeMap<TraceKey, Rc<Trace>>>,
    pub slots: Slots,
    /// The sessions of other processes that lock leader keys for readers here, and from when they count: their last renewal that is proven, or the look that found them there.
    pub groups: RefCell<HashMap<String, Moment>>,
    pub unlocked: RefCell<Unlocked>,
    /// The last lock that was new to this process had no leader key, as is usual with one lock per record. Then the next one is taken without a read.
    /// Where locks are in use, reading first is cheaper: a transaction that is refused still goes into Consul's log.
    pub expects_unused: Cell<bool>,
    pub sights: Sights,
    /// Processes that somebody here waits for, by their keys.
    pub suspects: RefCell<HashMap<String, Rc<Suspect>>>,
    /// Sessions ended, of this process or another: whoever waits must look again.
    pub upset: Notify,
    /// What blocking queries are on, see [`super::liveness`], and whether there will be more soon.
    pub watched: RefCell<HashSet<Watched>>,
    pub watches_soon: Cell<bool>,
    /// A ping that asked to look at the holds was answered, and not all of them have been looked at since.
    pub owes_look: Cell<bool>,
    pub closed: Cell<bool>,
}

/// Something that this process depends on: as long as all is well, what is at the path names the session.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Watched {
    pub path: String,
    pub session: String,
}

/// Another process that somebody here waits for.
#[derive(Debug)]
pub struct Suspect {
    pub process: String,
    /// Its session that locks leader keys of exclusive holds, if one of its records has said so.
    pub leads: RefCell<Option<String>>,
    pub ttl: Duration,
    /// How long it is trusted between two pings.
    pub calm: Cell<Duration>,
    /// When the ping was made that is out, by the server's index.
    pub ping: Cell<Option<u64>>,
    /// At least since then it is out; or when the process was there, or had answered.
    pub since: Cell<Moment>,
}

/// What this process knows of one ask: enough to undo it, and no more than the server would confirm.
#[derive(Debug, Default)]
pub struct Trace {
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

/// What a transaction of an ask is for.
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
    pub ask: Rc<LockRequest>,
    pub slot: Slot,
    /// That of the leader key, or of the reader's key: the fencing token.
    pub index: u64,
    pub since: Moment,
    /// For a reader: the session that has the leader key locked for all readers.
    pub group: Option<String>,
}

impl Consul {
    pub fn new(server: &Server, context: Context) -> Result<Rc<Self>> {
        let link = Link::to(server)?;
        let options = server.options.clone();
        Ok(Rc::new_cyclic(|me| Self {
            me: me.clone(),
            link,
            context,
            options,
            sessions: RefCell::new(None),
            establishing: SingleFlight::default(),
            catching_up: SingleFlight::default(),
            background: Background::default(),
            traces: RefCell::default(),
            slots: Slots::default(),
            groups: RefCell::default(),
            unlocked: RefCell::default(),
            expects_unused: Cell::new(false),
            sights: Sights::default(),
            suspects: RefCell::default(),
            upset: Notify::new(),
            watched: RefCell::default(),
            watches_soon: Cell::new(false),
            owes_look: Cell::new(false),
            closed: Cell::new(false),
        }))
    }

    /// The sessions of this process, unless they are known to have ended.
    pub fn present_sessions(&self) -> Option<Rc<Sessions>> {
        self.sessions.borrow().clone().filter(|sessions| !sessions.ended.get())
    }

    pub fn lively_sessions(&self) -> Option<Rc<Sessions>> {
        self.present_sessions()
            .filter(|sessions| self.is_fresh(sessions.renewed_at.get()))
    }

    /// Whether what was renewed then need not be renewed again before it is used.
    pub fn is_fresh(&self, renewed_at: Moment) -> bool {
        clock::now().since(renewed_at) < self.options.ttl * 5 / 8
    }

    /// The sessions ended: every hold is lost, and whoever waits needs a new place.
    pub fn end(&self, sessions: &Rc<Sessions>, why: &str) {
        if sessions.ended.replace(true) {
            return;
        }
        // Until they are destroyed, they lock these keys, and what was sent under them can make more.
        self.slots.spoil_all();
        let may_hold = !self.traces.borrow().is_empty();
        for trace in self.traces.borrow().values() {
            // Whoever has not been told of the grant asks again.
            let Some(hold) = trace.hold.take().filter(|hold| hold.ask.stage() == Stage::Held) else {
                continue;
            };
            if trace.leaving.get() {
                // Its release finds nothing, and must not take that for its own work.
                hold.ask.ended();
            }
            self.lose(&hold.ask, why);
        }
        self.upset.notify_waiters();
        // Where only one of them ended, the others must not go on locking keys.
        let (link, sessions, delay) = (self.link.clone(), sessions.clone(), self.options.lock_delay);
        self.background.run(async move {
            if may_hold && session::destroy(&link, &sessions.own).await.is_ok() {
                let _ = session::free(&link, &sessions.leads, Duration::ZERO, delay).await;
            }
            sessions.destroy(&link).await;
        });
    }

    pub fn holds(&self) -> Vec<Hold> {
        let traces = self.traces.borrow();
        traces.values().filter_map(|trace| trace.hold()).collect()
    }

    pub fn lose(&self, ask: &LockRequest, why: &str) {
        let why = format!("{why} (Consul at {})", self.link.peer.name);
        self.context.lose(ask, &why, None);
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

    pub fn trace(&self, ask: &LockRequest) -> Rc<Trace> {
        self.traces.borrow_mut().entry(trace_key(ask)).or_default().clone()
    }

    /// Whether this process has asked for the lock, and not given it back.
    pub fn has_traces(&self, id: &Arc<str>) -> bool {
        self.traces.borrow().range(traces_of(id)).next().is_some()
    }

    /// Nothing of this ask is at the server.
    pub fn forget(&self, ask: &LockRequest) {
        self.traces.borrow_mut().remove(&trace_key(ask));
    }

    /// Waits for requests of this ask that are under way, and makes sure that none takes effect later.
    pub async fn settle(&self, trace: &Trace, sessions: &Rc<Sessions>) -> Result<()> {
        drop(trace.writing.lock().await);
        if trace.doubtful.get() {
            if !sessions.write_fence(&self.link, &self.context.identity).await? {
                self.end(sessions, "the session ended");
            }
            trace.doubtful.set(false);
        }
        Ok(())
    }

    /// Sends a transaction of this ask, alone among those of the ask and to its end, whoever waits for it.
    pub async fn write(&self, trace: &Rc<Trace>, ops: Vec<Op>, kind: Write) -> Result<Outcome, Fault> {
        let taking = OptionFuture::from((kind == Write::Take).then(|| self.link.taking.clone().acquire_owned())).await;
        let turn = trace.writing.clone().lock_owned().await;
        let (link, doubted) = (self.link.clone(), trace.clone());
        let task = tokio::task::spawn_local(async move {
            let _turns = (turn, taking);
            let answer = match kind {
                Write::LeaveWithOthers => link.txn_with_others(Lane::Call, ops).await,
                Write::Take | Write::Leave => link.txn(Lane::Call, &ops).await,
            };
            if matches!(&answer, Err(fault) if fault.unanswered) {
                doubted.doubtful.set(true);
            }
            // Also if it was refused: a balancer may have sent it twice.
            if doubted.doubtful.get() || answer.is_ok() {
                doubted.is_known.set(true);
            }
            answer
        });
        // It fails only when the runtime ends.
        task.await.unwrap_or_else(|_| Err(self.link.closed()))
    }
}

impl Trace {
    pub fn hold(&self) -> Option<Hold> {
        self.hold.borrow().clone()
    }
}

impl Hold {
    pub fn age(&self) -> Duration {
        clock::now().since(self.since)
    }
}
