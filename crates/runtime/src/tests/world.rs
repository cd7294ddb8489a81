//! The runtime with one server that says what a test tells it to say, on a clock that stands still until a test moves it.

use crate::commands::{Ask, Call, Command, MutexId, Notice, Sink, Wanted};
use crate::owners::Owners;
use crate::registry::{Open, Registry};
use crate::server::RemoteServer;
use crate::stores;
use crate::{Attempt, renew};
use async_trait::async_trait;
use ipc_mutex_backend::url::Target;
use ipc_mutex_backend::{
    AcquireError, Backend, BackendTerms, Event, Extent, Grant, Identity, LockRequest, MarkStorage, MaxHold, Owner,
    RecordStorage, Released, Snapshot, Snapshots,
};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::lease::LeaseConfig;
use ipc_mutex_core::mode::Mode;
use ipc_mutex_core::time::Moment;
use parking_lot::Mutex;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{Notify, mpsc};
use tokio::task::LocalSet;
use tokio::time::{sleep, timeout};

/// How long anything may take that should happen soon, on a machine that may stand still for seconds.
const LIMIT: Duration = Duration::from_secs(60);
pub const TTL: Duration = Duration::from_secs(10);
pub const RENEW_EVERY: Duration = Duration::from_secs(3);
const START: Moment = Moment(1_000_000_000_000);

/// What the server says to the next questions of one kind; while there is nothing, it does not answer.
pub struct Script<Q, A> {
    answers: RefCell<VecDeque<A>>,
    asked: RefCell<Vec<Q>>,
    more: Notify,
}

impl<Q, A> Script<Q, A> {
    fn new() -> Self {
        Self {
            answers: RefCell::default(),
            asked: RefCell::default(),
            more: Notify::new(),
        }
    }

    pub fn says(&self, answer: A) {
        self.answers.borrow_mut().push_back(answer);
        self.more.notify_waiters();
    }

    pub fn count(&self) -> usize {
        self.asked.borrow().len()
    }

    /// How many answers nobody has asked for.
    pub fn unsaid(&self) -> usize {
        self.answers.borrow().len()
    }

    async fn ask(&self, question: Q) -> A {
        self.asked.borrow_mut().push(question);
        loop {
            let more = self.more.notified();
            if let Some(answer) = self.answers.borrow_mut().pop_front() {
                return answer;
            }
            more.await;
        }
    }
}

/// What a renewal does with the asks that it concerns.
pub type Renewing = Box<dyn FnOnce(&[Rc<LockRequest>]) -> Result<Vec<Owner>>>;

pub struct Server {
    pub acquire: Script<Rc<LockRequest>, Result<Grant, AcquireError>>,
    pub release: Script<Rc<LockRequest>, Result<Released>>,
    pub renew: Script<Vec<Rc<LockRequest>>, Renewing>,
    pub check: Script<(), Result<()>>,
    pub lets_expire: Cell<bool>,
    pub pipelines: Cell<bool>,
    pub expires_holds: Cell<bool>,
    pub remembers_marks: Cell<bool>,
}

impl Server {
    /// The asks of the last renewal.
    pub fn renewed(&self) -> Vec<Rc<LockRequest>> {
        self.renew.asked.borrow().last().cloned().unwrap_or_default()
    }

    pub fn asked(&self, index: usize) -> Rc<LockRequest> {
        self.acquire.asked.borrow()[index].clone()
    }
}

#[async_trait(?Send)]
impl Backend for Server {
    fn terms(&self) -> BackendTerms {
        let lease = LeaseConfig {
            ttl: TTL,
            renew_every: RENEW_EVERY,
        };
        BackendTerms {
            expires_holds: self.expires_holds.get(),
            ..BackendTerms::new(lease)
        }
    }

    fn answered_recently(&self) -> bool {
        false
    }

    async fn ping(&self) -> Result<()> {
        self.check.ask(()).await
    }

    async fn acquire(&self, ask: Rc<LockRequest>) -> Result<Grant, AcquireError> {
        self.acquire.ask(ask).await
    }

    async fn release(&self, ask: Rc<LockRequest>) -> Result<Released> {
        self.release.ask(ask).await
    }

    fn acquires_behind_release(&self, _hold: &LockRequest) -> bool {
        self.pipelines.get()
    }

    fn remembers_marks(&self) -> bool {
        self.remembers_marks.get()
    }

    fn abandon(&self, _ask: &LockRequest) -> bool {
        self.lets_expire.get()
    }

    async fn renew(&self, asks: Vec<Rc<LockRequest>>) -> Result<Vec<Owner>> {
        self.renew.ask(asks.clone()).await(&asks)
    }

    async fn query(&self, _id: Arc<str>, _extent: Extent) -> Result<Snapshot> {
        Ok(Snapshot::default())
    }

    fn marks(&self) -> &dyn MarkStorage {
        unreachable!("these tests use no marks")
    }

    fn records(&self) -> Option<&dyn RecordStorage> {
        None
    }

    async fn list(&self, _known: BTreeSet<Arc<str>>, _prefixes: &[String]) -> Result<Snapshots> {
        Ok(Vec::new())
    }

    async fn close(&self) {
        async {}.await
    }
}

#[derive(Default)]
struct Heard(Mutex<Vec<(Call, String)>>);

impl Sink for Heard {
    fn notify(&self, call: Call, notice: Notice) {
        self.0.lock().push((call, word(&notice)));
    }
}

/// One process with one open mutex, and its server.
pub struct World {
    pub server: Rc<Server>,
    pub entry: Rc<RemoteServer>,
    pub events: mpsc::UnboundedSender<Event>,
    registry: Rc<Registry>,
    heard: Arc<Heard>,
    next: Cell<u32>,
}

/// No number of a call.
pub const MUTEX: MutexId = MutexId(1_000_000);

/// Runs a test in a world of its own. `parameters` are those of the server's URL.
pub fn run<F: Future<Output = ()>>(parameters: &str, test: impl FnOnce(World) -> F) {
    clock::stop_at(START);
    let tokio = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    LocalSet::new().block_on(&tokio, async { test(World::new(parameters)).await });
}

impl World {
    fn new(parameters: &str) -> Self {
        let Target::Remote(remote) = stores::parse(&format!("rpm+redis://127.0.0.1:1/lock?{parameters}"))
            .unwrap()
            .target
        else {
            unreachable!()
        };
        let server = Rc::new(Server {
            acquire: Script::new(),
            release: Script::new(),
            renew: Script::new(),
            check: Script::new(),
            lets_expire: Cell::new(true),
            pipelines: Cell::new(false),
            expires_holds: Cell::new(false),
            remembers_marks: Cell::new(false),
        });
        let heard = Arc::new(Heard::default());
        let identity = Arc::new(Identity::of_this_process("here".into()));
        let registry = Rc::new(Registry::new(identity.host.clone(), heard.clone(), Weak::new()));
        let entry = Rc::new(RemoteServer::new(
            remote.server.clone(),
            server.clone(),
            identity,
            registry.process.clone(),
        ));
        let (events, told) = mpsc::unbounded_channel();
        tokio::task::spawn_local(renew::run(entry.clone(), told));
        let world = Self {
            server,
            entry,
            events,
            registry,
            heard,
            next: Cell::new(1),
        };
        world.open(1, None);
        world
    }

    /// One more mutex of the same lock, in the thread `env`.
    pub fn open(&self, env: u32, label: Option<&str>) -> MutexId {
        let mut mutexes = self.registry.mutexes.borrow_mut();
        let mutex = MutexId(MUTEX.0 + mutexes.len() as u32);
        self.entry.add_mutex(mutex, env);
        let open = Open {
            calls_once: false.into(),
            owners: Owners::new(self.entry.identity.clone()),
            server: self.entry.clone(),
            env,
            id: "lock".into(),
            label: label.map(Into::into),
            thread: env - 1,
            closing: Cell::new(false),
            watchdog: Cell::default(),
        };
        mutexes.insert(mutex, Rc::new(open));
        mutex
    }

    fn call(&self) -> Call {
        let cookie = self.next.replace(self.next.get() + 1);
        Call { env: 1, cookie }
    }

    /// The call by which the mutex hears of its server.
    pub fn news(&self) -> Call {
        Call {
            env: 1,
            cookie: MUTEX.0,
        }
    }

    pub fn request(&self, mode: Mode, attempt: Attempt) -> Call {
        self.request_of(MUTEX.into(), mode, attempt, true)
    }

    pub fn lock_of(&self, mutex: MutexId, fenced: bool) -> Call {
        self.request_of(mutex.into(), Mode::Exclusive, Attempt::Wait, fenced)
    }

    pub fn lock_named(&self, id: &str) -> Call {
        let lock = Wanted {
            mutex: MUTEX,
            id: Some(id.into()),
        };
        self.request_of(lock, Mode::Exclusive, Attempt::Wait, true)
    }

    fn request_of(&self, lock: Wanted, mode: Mode, attempt: Attempt, fenced: bool) -> Call {
        self.ask(
            lock,
            Ask {
                fenced,
                ..Ask::plain(mode, attempt)
            },
        )
    }

    pub fn lock_limited(&self, max_hold: MaxHold) -> Call {
        self.ask(
            MUTEX.into(),
            Ask {
                max_hold: Some(max_hold),
                ..Ask::plain(Mode::Exclusive, Attempt::Wait)
            },
        )
    }

    pub fn lock_labelled(&self, label: &str) -> Call {
        let ask = Ask {
            fenced: true,
            label: Some(label.into()),
            ..Ask::plain(Mode::Exclusive, Attempt::Wait)
        };
        self.ask(MUTEX.into(), ask)
    }

    pub fn extend(&self, request: Call, length: Duration) -> Call {
        let call = self.call();
        self.registry.take(Command::Limit {
            request,
            length: Some(length),
            call: Some(call),
        });
        call
    }

    fn ask(&self, lock: Wanted, ask: Ask) -> Call {
        let env = self
            .registry
            .mutexes
            .borrow()
            .get(&lock.mutex)
            .map_or(1, |open| open.env);
        let call = Call { env, ..self.call() };
        self.registry.take(Command::Request {
            lock,
            call,
            ask,
            presence: None,
        });
        call
    }

    pub fn lock(&self) -> Call {
        self.request(Mode::Exclusive, Attempt::Wait)
    }

    pub fn try_lock(&self) -> Call {
        self.request(Mode::Exclusive, Attempt::Try)
    }

    pub fn release(&self, request: Call) {
        self.release_called_at(request, clock::now());
    }

    pub fn release_called_at(&self, request: Call, called: Moment) {
        self.registry.take(Command::Release { request, called });
    }

    /// Withdraws a request; the answer comes for the call that is returned.
    pub fn cancel(&self, request: Call) -> Call {
        let call = self.call();
        self.registry.take(Command::Cancel { request, call });
        call
    }

    pub fn answered(&self, request: Call) -> Call {
        let call = self.call();
        self.registry.take(Command::Answered { request, call });
        call
    }

    pub fn heartbeat(&self, limit: Duration) {
        self.registry.take(Command::Heartbeat { mutex: MUTEX, limit });
    }

    pub fn close(&self) -> Call {
        let call = self.call();
        self.registry.take(Command::Close { mutex: MUTEX, call });
        call
    }

    /// A hold, granted now.
    pub async fn held(&self, mode: Mode) -> Call {
        let call = self.request(mode, Attempt::Wait);
        self.server.acquire.says(granted(clock::now()));
        assert_eq!(self.answer(call).await, "granted");
        call
    }

    /// Moves the clock, and has the keeper look at it.
    pub fn pass(&self, span: Duration) {
        clock::stop_at(clock::now() + span);
        self.entry.wake_renewer.notify_one();
    }

    /// What was told for `call` so far, one word each.
    pub fn told(&self, call: Call) -> Vec<String> {
        let heard = self.heard.0.lock();
        heard
            .iter()
            .filter(|(to, _)| *to == call)
            .map(|(_, word)| word.clone())
            .collect()
    }

    /// The last thing that is told for `call`, once something is.
    pub async fn answer(&self, call: Call) -> String {
        self.answer_after(call, 0).await
    }

    /// As `answer`, after `known` answers.
    pub async fn answer_after(&self, call: Call, known: usize) -> String {
        until("an answer", || self.told(call).len() > known).await;
        self.told(call).pop().unwrap()
    }

    /// How many requests this process still knows.
    pub fn requests(&self) -> usize {
        self.registry.process.requests.borrow().len()
    }
}

fn word(notice: &Notice) -> String {
    match notice {
        Notice::Granted { lease, .. } if !lease.is_valid(clock::now()) => "granted in vain".into(),
        Notice::Granted { .. } => "granted".into(),
        Notice::Warning(warning) => warning.message.clone(),
        Notice::Busy => "busy".into(),
        Notice::Done | Notice::HeldHere => "done".into(),
        Notice::Shortened(_) => "shortened".into(),
        Notice::Mark(_) | Notice::Marks(_) | Notice::Survey(_) | Notice::Receipt(_) => "mark".into(),
        Notice::Flag(flag) => flag.to_string(),
        Notice::Reservations(_) => "reservations".into(),
        Notice::Snapshot(_) | Notice::Snapshots(_) => "snapshot".into(),
        Notice::Failed(error) => format!("failed {}", error.kind.code()),
        Notice::Lost(_) => "lost".into(),
        Notice::Disconnected => "disconnected".into(),
        Notice::Reconnected => "reconnected".into(),
        Notice::LineGivenUp => "line given up".into(),
        Notice::Withheld(_) => "withheld".into(),
    }
}

pub fn granted(leased_at: Moment) -> Result<Grant, AcquireError> {
    Ok(Grant {
        token: Some(1),
        leased_at,
    })
}

pub fn error(kind: Kind) -> Error {
    Error::new(kind, "as the test says")
}

/// Waits for what other tasks are about to do.
pub async fn until(what: &str, is_so: impl Fn() -> bool) {
    let wait = async {
        while !is_so() {
            sleep(Duration::from_millis(1)).await;
        }
    };
    assert!(timeout(LIMIT, wait).await.is_ok(), "waited in vain for {what}");
}

/// Lets all other tasks do what they can do without anything coming from outside.
pub async fn rest() {
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
}
