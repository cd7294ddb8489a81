//! The runtime's main loop: which mutexes are open on which servers, and which requests they have.

use super::adoption::{Adoption, Presence};
use super::commands::{Ask, Call, Command, EnvId, MutexId, Notice, Sink, Wanted};
use super::connect::Servers;
use super::express::{Express, Place};
use super::health::Task;
use super::owners::Owners;
use super::request::{Caller, Phase, Request};
use super::server::{Process, RemoteServer, no_answer};
use super::{lifecycle, limits, marks, query, stall};
use ipc_mutex_backend::url::Remote;
use ipc_mutex_backend::{Background, LockRequest, Owner};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind};
use ipc_mutex_core::time::Moment;
use rustc_hash::FxBuildHasher;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::task::{self, Waker};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

/// How long a cancelled request's caller waits for a server that does not answer.
const LONGEST_GOODBYE: Duration = Duration::from_secs(1);

/// An open mutex.
pub struct Open {
    pub server: Rc<RemoteServer>,
    pub env: EnvId,
    pub id: Arc<str>,
    pub owners: Owners,
    pub label: Option<Arc<str>>,
    pub thread: u32,
    pub closing: Cell<bool>,
    /// A timer that calls `once()` needs the connections again, although most of its calls only read a mark.
    pub calls_once: Cell<bool>,
    /// Runs if the mutex has a `maxStall`.
    pub watchdog: Cell<Option<Task>>,
}

pub struct Registry {
    pub process: Rc<Process>,
    next_serial: Cell<u64>,
    servers: Rc<Servers>,
    /// Mutexes whose server is being connected.
    arriving: RefCell<HashMap<MutexId, EnvId>>,
    pub mutexes: RefCell<HashMap<MutexId, Rc<Open>, FxBuildHasher>>,
    /// Mutexes that are being closed, and the servers whose last ones they were.
    closing: Background,
}

/// Takes commands until the process ends.
pub async fn run(
    mut inbox: mpsc::UnboundedReceiver<Command>,
    host: String,
    sink: Arc<dyn Sink>,
    express: Weak<Express>,
) {
    let registry = Rc::new(Registry::new(host, sink, express));
    while let Some(command) = inbox.recv().await {
        registry.take(command);
    }
}

impl Registry {
    pub fn new(host: String, sink: Arc<dyn Sink>, express: Weak<Express>) -> Self {
        Self {
            process: Rc::new(Process {
                sink,
                host,
                express,
                requests: RefCell::default(),
                warned: RefCell::default(),
            }),
            next_serial: Cell::new(1),
            servers: Rc::default(),
            arriving: RefCell::default(),
            mutexes: RefCell::default(),
            closing: Background::default(),
        }
    }

    pub fn take(self: &Rc<Self>, command: Command) {
        match command {
            Command::Open {
                mutex,
                call,
                remote,
                label,
                thread,
            } => {
                let this = self.clone();
                at_once_or_later(async move { this.open(mutex, call, remote, label, thread).await });
            }
            Command::Request {
                lock,
                call,
                ask,
                presence,
            } => self.request(lock, call, ask, presence),
            Command::Several(commands) => commands.into_iter().for_each(|command| self.take(command)),
            Command::Adopt(adoption) => self.adopt(*adoption),
            Command::Look { mutex } => {
                if let Some(open) = self.mutexes.borrow().get(&mutex) {
                    open.server.wake_renewer.notify_one();
                }
            }
            Command::Stolen(owner) => self.stolen(&owner),
            Command::Cancel { request, call } => self.cancel(request, call),
            Command::Answered { request, call } => self.answered(request, call),
            Command::Release { request, called } => self.release(request, called),
            Command::Limit { request, length, call } => self.limit(request, length, call),
            Command::Query { lock, call, waiters } => self.answer(lock, call, async move |server, id| {
                let answer = timeout(server.timeout(), query::one(server, id, waiters)).await;
                answer.map_err(|_| no_answer(&server.url))?.map(Notice::Snapshot)
            }),
            Command::Storage { lock, call, operation } => self.answer(lock, call, async move |server, id| {
                marks::perform(server, id, call, operation).await
            }),
            Command::MakeRoomForQuery { mutex, call } => self.make_room_for_query(mutex, call),
            Command::NoteOnce { mutex } => {
                if let Some(open) = self.mutexes.borrow().get(&mutex) {
                    open.calls_once.set(true);
                }
            }
            Command::Heartbeat { mutex, limit } => {
                if let Some(open) = self.mutexes.borrow().get(&mutex) {
                    open.watchdog
                        .set(Some(stall::watchdog(open.server.clone(), mutex, limit)));
                }
            }
            Command::List {
                mutex,
                call,
                ids,
                prefixes,
            } => self.list(mutex, call, ids, prefixes),
            Command::Close { mutex, call } => {
                let this = self.clone();
                self.closing.run(async move {
                    this.close(mutex).await;
                    this.process.sink.notify(call, Notice::Done);
                });
            }
            Command::EnvGone { env } => {
                self.arriving.borrow_mut().retain(|_, of| *of != env);
                for mutex in self.mutexes_where(|open| open.env == env) {
                    let this = self.clone();
                    self.closing.run(async move { this.close(mutex).await });
                }
            }
            Command::Exit { environments, done } => {
                if let Some(express) = self.process.express.upgrade() {
                    express.process_ends(&environments, done);
                }
            }
            Command::Shutdown { done } => {
                let this = self.clone();
                tokio::task::spawn_local(async move {
                    this.closing.done().await;
                    // Nobody listens any more if the time limit has passed.
                    let _ = done.send(());
                });
            }
        }
    }

    /// Thousands may open at once, so the large and the rare parts of this future are boxed.
    async fn open(&self, mutex: MutexId, call: Call, remote: Box<Remote>, label: Option<String>, thread: u32) {
        self.arriving.borrow_mut().insert(mutex, call.env);
        let server = self.servers.get(&remote.server, &self.process).await;
        let is_wanted = self.arriving.borrow_mut().remove(&mutex).is_some();
        let server = match server {
            Ok(server) if is_wanted => server,
            // The mutex's environment has ended meanwhile.
            Ok(server) => return Box::pin(self.servers.close_if_unused(&server)).await,
            Err(error) => return self.process.sink.notify(call, Notice::Failed(error)),
        };
        server.add_mutex(mutex, call.env);
        let open = Rc::new(Open {
            server: server.clone(),
            env: call.env,
            id: remote.id.into(),
            owners: Owners::new(server.identity.clone()),
            label: label.map(Into::into),
            thread,
            closing: Cell::new(false),
            calls_once: Cell::new(false),
            watchdog: Cell::default(),
        });
        self.mutexes.borrow_mut().insert(mutex, open);
        let check = async {
            if remote.server.options.is_default_kind {
                server.backend.check_default_kind().await?;
            }
            server.health.check().await
        };
        let checked = timeout(server.timeout(), check).await;
        let notice = match checked.unwrap_or_else(|_| Err(no_answer(&server.url))) {
            Ok(()) => {
                self.seat(mutex);
                Notice::Done
            }
            Err(error) => {
                Box::pin(self.close(mutex)).await;
                Notice::Failed(error)
            }
        };
        self.process.sink.notify(call, notice);
    }

    /// Opens the express lane for the mutex, if its server has one.
    fn seat(&self, mutex: MutexId) {
        let mutexes = self.mutexes.borrow();
        if let (Some(open), Some(express)) = (mutexes.get(&mutex), self.process.express.upgrade())
            && let Some(router) = open.server.backend.express().and_then(|lane| lane.router())
        {
            let (server, terms) = (&open.server.url, open.server.terms);
            let place = Place {
                server,
                terms,
                router,
                owners: open.owners.clone(),
            };
            express.seat(mutex, place, &open.id, open.label.as_ref(), open.thread);
        }
    }

    fn new_serial(&self) -> u64 {
        self.next_serial.replace(self.next_serial.get() + 1)
    }

    fn mutexes_where(&self, wanted: impl Fn(&Open) -> bool) -> Vec<MutexId> {
        self.mutexes
            .borrow()
            .iter()
            .filter(|(_, open)| wanted(open))
            .map(|(mutex, _)| *mutex)
            .collect()
    }

    fn request(&self, Wanted { mutex, id }: Wanted, call: Call, ask: Ask, presence: Option<Presence>) {
        let open = self.mutexes.borrow().get(&mutex).cloned();
        let Some(open) = open.filter(|open| !open.closing.get()) else {
            let error = Error::new(Kind::NotOpen, "still not opened");
            return self.process.sink.notify(call, Notice::Failed(error));
        };
        let serial = self.new_serial();
        let id = id.unwrap_or_else(|| open.id.clone());
        let owner = open.owners.numbered("", serial);
        let spec = LockRequest::new(id, owner, ask.mode, ask.attempt, open.server.terms)
            .fenced(ask.fenced)
            .deferring_token(ask.defers_token)
            .for_job(ask.is_job)
            .limited(ask.max_hold, open.server.backend.terms().expires_holds)
            .shown_as(ask.label.or_else(|| open.label.clone()), open.thread, clock::wall_ms());
        let request = Request::new(serial, Caller { call, mutex }, spec, presence, open.server.timeout());
        lifecycle::enter(&open.server, &Rc::new(request));
    }

    fn adopt(&self, adoption: Adoption) {
        let Some(open) = self.mutexes.borrow().get(&adoption.mutex).cloned() else {
            // Closing adopts what the lane has before it comes here.
            let error = Error::new(Kind::NotOpen, "still not opened");
            return self.process.sink.notify(adoption.call, Notice::Failed(error));
        };
        let server = &open.server;
        let (stage, sent, unanswered) = (adoption.stage, adoption.sent, adoption.unanswered);
        let request = Rc::new(Request::adopted(self.new_serial(), adoption, server.timeout()));
        lifecycle::adopt(server, &request, stage, sent, unanswered);
        if open.closing.get() {
            lifecycle::withdraw(server, &request);
        }
    }

    fn stolen(&self, owner: &Owner) {
        for server in self.servers.connected() {
            lifecycle::stolen_from(&server, owner);
        }
    }

    fn find(&self, call: Call) -> Option<(Rc<Request>, Rc<RemoteServer>)> {
        let request = self.process.requests.borrow().get(&call)?.clone();
        let server = self.mutexes.borrow().get(&request.caller().mutex)?.server.clone();
        Some((request, server))
    }

    fn release(&self, call: Call, called: Moment) {
        match self.find(call) {
            Some((request, server)) if request.phase() == Phase::Held => lifecycle::release(server, request, called),
            // A loss was told, or is about to be: that answers the call.
            _ => {
                let error = Error::new(Kind::NotAcquired, "still not acquired");
                self.process.sink.notify(call, Notice::Failed(error));
            }
        }
    }

    fn limit(&self, call: Call, length: Option<Duration>, answer: Option<Call>) {
        let (found, sink) = (self.find(call), self.process.sink.clone());
        if let Some((request, server)) = &found {
            limits::set(server, request, length);
        }
        let Some(answer) = answer else { return };
        let Some((request, server)) = found else {
            return sink.notify(answer, Notice::Failed(limits::not_held()));
        };
        let confirmed = limits::confirmed(server, request);
        tokio::task::spawn_local(async move {
            sink.notify(answer, confirmed.await.map_or_else(Notice::Failed, |()| Notice::Done));
        });
    }

    fn cancel(&self, call: Call, answer: Call) {
        let Some((request, server)) = self.find(call) else {
            return self.process.sink.notify(answer, Notice::Done);
        };
        let notice = match server.cause_of_wait(&request) {
            Some(cause) => Notice::Failed(cause),
            None if request.phase() == Phase::Queued && server.queue_of(&request).is_held() => Notice::HeldHere,
            None => Notice::Done,
        };
        let request = lifecycle::cancel(&server, request);
        let sink = self.process.sink.clone();
        tokio::task::spawn_local(async move {
            let _ = timeout(LONGEST_GOODBYE, request.finished()).await;
            sink.notify(answer, notice);
        });
    }

    fn answered(&self, call: Call, answer: Call) {
        let (found, sink) = (self.find(call), self.process.sink.clone());
        tokio::task::spawn_local(async move {
            // Thieves and those behind them wait for each other before they ask, as others do in the local queue.
            if let Some((request, server)) = found
                && request.started_at_once()
                && !server.queue_of(&request).has_thieves()
            {
                server.first_answers(vec![request], Instant::now()).await;
            }
            sink.notify(answer, Notice::Done);
        });
    }

    /// Answers `call` with the outcome of `work` on one lock.
    fn answer(
        &self,
        Wanted { mutex, id }: Wanted,
        call: Call,
        work: impl AsyncFnOnce(&Rc<RemoteServer>, Arc<str>) -> Result<Notice, Error> + 'static,
    ) {
        let Some(open) = self.asked_of(mutex, call) else { return };
        let sink = self.process.sink.clone();
        tokio::task::spawn_local(async move {
            let id = id.unwrap_or_else(|| open.id.clone());
            let outcome = work(&open.server, id).await;
            sink.notify(call, outcome.unwrap_or_else(Notice::Failed));
        });
    }

    /// The managers of all threads share a server's connections.
    fn make_room_for_query(self: &Rc<Self>, mutex: MutexId, call: Call) {
        let this = self.clone();
        self.answer(mutex.into(), call, async move |server, _| {
            let callers = this.mutexes_where(|open| open.calls_once.get() && Rc::ptr_eq(&open.server, server));
            let has_closed = callers.is_empty() && marks::make_room(server).await;
            Ok(Notice::Flag(has_closed))
        });
    }

    /// Takes as long as there are locks; each exchange with the server has its limit.
    fn list(self: &Rc<Self>, mutex: MutexId, call: Call, ids: Vec<Arc<str>>, prefixes: Vec<String>) {
        let this = self.clone();
        self.answer(mutex.into(), call, async move |server, _| {
            let in_use = move |server: &_| this.ids_at(server);
            query::list(server, ids, prefixes, in_use).await.map(Notice::Snapshots)
        });
    }

    /// The ids of the mutexes and requests at a server.
    fn ids_at(&self, server: &Rc<RemoteServer>) -> Vec<Arc<str>> {
        let (mutexes, requests) = (self.mutexes.borrow(), self.process.requests.borrow());
        let is_there = |open: &Rc<Open>| Rc::ptr_eq(&open.server, server);
        let asked = requests
            .values()
            .filter(|request| mutexes.get(&request.caller().mutex).is_some_and(is_there));
        let opened = mutexes
            .values()
            .filter(|open| is_there(open))
            .map(|open| open.id.clone());
        opened.chain(asked.map(|request| request.spec().id.clone())).collect()
    }

    fn asked_of(&self, mutex: MutexId, call: Call) -> Option<Rc<Open>> {
        let open = self.mutexes.borrow().get(&mutex).cloned();
        if open.is_none() {
            let error = Error::new(Kind::NotOpen, "still not opened");
            self.process.sink.notify(call, Notice::Failed(error));
        }
        open
    }

    /// Withdraws and frees everything of the mutex; the last one of a server ends the connections.
    pub async fn close(&self, mutex: MutexId) {
        if let Some(express) = self.process.express.upgrade() {
            express.unseat(mutex);
        }
        let Some(open) = self.mutexes.borrow().get(&mutex).cloned() else {
            return;
        };
        open.closing.set(true);
        let server = open.server.clone();
        // Also what is on its way out already: nothing may be cut off by the end of the connections.
        let mut leaving = Vec::new();
        for request in self.process.requests.borrow().values() {
            if request.caller().mutex == mutex {
                leaving.push(request.clone());
            }
        }
        for request in &leaving {
            lifecycle::withdraw(&server, request);
        }
        let all = async {
            for request in &leaving {
                request.finished().await;
            }
        };
        let deadline = Instant::now() + server.timeout();
        server.health.within(deadline, all).await;
        let is_another = |open: &Rc<Open>| Rc::ptr_eq(&open.server, &server) && !open.closing.get();
        if !self.mutexes.borrow().values().any(is_another) {
            server.health.retry_now();
            server.health.within(deadline, server.cleanups.done()).await;
        }
        self.mutexes.borrow_mut().remove(&mutex);
        server.remove_mutex(mutex);
        self.servers.close_if_unused(&server).await;
    }
}

/// Runs what is mostly over at the first look without a task of its own.
fn at_once_or_later(work: impl Future<Output = ()> + 'static) {
    let mut work = Box::pin(work);
    if work
        .as_mut()
        .poll(&mut task::Context::from_waker(Waker::noop()))
        .is_pending()
    {
        // Looks again, with its own waker.
        tokio::task::spawn_local(work);
    }
}
