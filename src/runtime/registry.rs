//! The runtime's main loop: which mutexes are open on which servers, and which requests they have.

use super::commands::{Call, Command, EnvId, MutexId, Notice, Sink, Wanted};
use super::entry::{Entry, Requests, no_answer};
use super::express::{Adoption, Express, Presence};
use super::leaving;
use super::opening::{Connection, at_once_or_later};
use super::request::{Phase, Request};
use super::showing;
use crate::backend::{Attempt, Background, Identity, LockRequest, Owner};
use crate::clock;
use crate::core::mode::Mode;
use crate::error::{Error, Kind};
use crate::url::Server;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

/// How long a cancelled request's caller waits for a server that does not answer.
const LONGEST_GOODBYE: Duration = Duration::from_secs(1);

/// An open mutex.
pub struct Open {
    pub entry: Rc<Entry>,
    pub env: EnvId,
    pub id: Arc<str>,
    pub label: Option<Arc<str>>,
    pub thread: u32,
    pub closing: Cell<bool>,
}

pub struct Registry {
    pub sink: Arc<dyn Sink>,
    pub identity: Arc<Identity>,
    pub express: Weak<Express>,
    next_owner: Cell<u64>,
    pub servers: RefCell<HashMap<Server, Rc<Connection>>>,
    /// Mutexes whose server is being connected.
    pub arriving: RefCell<HashMap<MutexId, EnvId>>,
    pub mutexes: RefCell<HashMap<MutexId, Rc<Open>>>,
    pub requests: Requests,
    /// Mutexes that are being closed, and the servers whose last ones they were.
    closing: Background,
}

/// Takes commands until the process ends.
pub async fn run(
    mut inbox: mpsc::UnboundedReceiver<Command>,
    identity: Arc<Identity>,
    sink: Arc<dyn Sink>,
    express: Weak<Express>,
) {
    let registry = Rc::new(Registry::new(identity, sink, express));
    while let Some(command) = inbox.recv().await {
        registry.take(command);
    }
}

impl Registry {
    pub fn new(identity: Arc<Identity>, sink: Arc<dyn Sink>, express: Weak<Express>) -> Self {
        Self {
            sink,
            identity,
            express,
            next_owner: Cell::new(1),
            servers: RefCell::default(),
            arriving: RefCell::default(),
            mutexes: RefCell::default(),
            requests: Requests::default(),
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
                at_once_or_later(async move { this.open(mutex, call, *remote, label, thread).await });
            }
            Command::Request {
                lock,
                call,
                mode,
                attempt,
                fenced,
                presence,
            } => self.request(lock, call, mode, attempt, fenced, presence),
            Command::Adopt(adoption) => self.adopt(*adoption),
            Command::Stolen(owner) => self.stolen(&owner),
            Command::Cancel { request, call } => self.cancel(request, call),
            Command::Answered { request, call } => self.answered(request, call),
            Command::Release { request } => self.release(request),
            Command::Query { lock, call } => self.query(lock, call),
            Command::List { mutex, call, ids } => self.list(mutex, call, ids),
            Command::Close { mutex, call } => {
                let this = self.clone();
                self.closing.run(async move {
                    this.close(mutex).await;
                    this.sink.notify(call, Notice::Done);
                });
            }
            Command::EnvGone { env } => {
                self.arriving.borrow_mut().retain(|_, of| *of != env);
                for mutex in self.mutexes_where(|open| open.env == env) {
                    let this = self.clone();
                    self.closing.run(async move { this.close(mutex).await });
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

    fn mutexes_where(&self, wanted: impl Fn(&Open) -> bool) -> Vec<MutexId> {
        self.mutexes
            .borrow()
            .iter()
            .filter(|(_, open)| wanted(open))
            .map(|(mutex, _)| *mutex)
            .collect()
    }

    fn request(
        &self,
        Wanted { mutex, id }: Wanted,
        call: Call,
        mode: Mode,
        attempt: Attempt,
        fenced: bool,
        presence: Option<Presence>,
    ) {
        let open = self.mutexes.borrow().get(&mutex).cloned();
        let Some(open) = open.filter(|open| !open.closing.get()) else {
            let error = Error::new(Kind::NotOpen, "still not opened");
            return self.sink.notify(call, Notice::Failed(error));
        };
        let number = self.next_owner.replace(self.next_owner.get() + 1);
        let id = id.unwrap_or_else(|| open.id.clone());
        let owner = Owner(format!("{}-{number:x}", self.identity.instance).into());
        let ask = LockRequest::new(id, owner, mode, attempt, open.entry.terms)
            .fenced(fenced)
            .shown_as(open.label.clone(), open.thread, clock::wall_ms());
        let request = Rc::new(Request::new(call, mutex, ask, presence));
        if open.entry.enter(&request) {
            self.requests.borrow_mut().insert(call, request);
        } else {
            self.sink.notify(call, Notice::Busy);
        }
    }

    fn adopt(&self, adoption: Adoption) {
        let Some(open) = self.mutexes.borrow().get(&adoption.mutex).cloned() else {
            // Closing adopts what the lane has before it comes here.
            let error = Error::new(Kind::NotOpen, "still not opened");
            return self.sink.notify(adoption.call, Notice::Failed(error));
        };
        let entry = &open.entry;
        let (stage, sent) = (adoption.stage, adoption.sent);
        let request = Rc::new(Request::adopted(adoption, entry.server.options.connect_timeout));
        self.requests.borrow_mut().insert(request.call.get(), request.clone());
        entry.adopt(&request, stage, sent);
        if open.closing.get() {
            leaving::withdraw(entry, &request);
        }
    }

    fn stolen(&self, owner: &Owner) {
        let has_it = |entry: &Rc<Entry>| entry.active.borrow().contains_key(owner);
        let entry = self
            .servers
            .borrow()
            .values()
            .filter_map(|server| server.entry())
            .find(has_it);
        if let Some(entry) = entry {
            entry.stolen_from(owner);
        }
    }

    fn find(&self, call: Call) -> Option<(Rc<Request>, Rc<Entry>)> {
        let request = self.requests.borrow().get(&call)?.clone();
        let entry = self.mutexes.borrow().get(&request.mutex.get())?.entry.clone();
        Some((request, entry))
    }

    fn release(&self, call: Call) {
        match self.find(call) {
            Some((request, entry)) if request.phase.get() == Phase::Held => {
                if request.ask.lease.is_valid(clock::now()) {
                    request.phase.set(Phase::Leaving);
                    tokio::task::spawn_local(leaving::release(entry, request));
                } else {
                    entry.lose(&request, entry.lost(&request, "its lease could not be renewed in time"));
                }
            }
            // A loss was told, or is about to be: that answers the call.
            _ => {
                let error = Error::new(Kind::NotAcquired, "still not acquired");
                self.sink.notify(call, Notice::Failed(error));
            }
        }
    }

    fn cancel(&self, call: Call, answer: Call) {
        let Some((request, entry)) = self.find(call) else {
            return self.sink.notify(answer, Notice::Done);
        };
        let trouble = entry.trouble_of(&request);
        let request = entry.hand_on(request);
        leaving::withdraw(&entry, &request);
        let sink = self.sink.clone();
        tokio::task::spawn_local(async move {
            let _ = timeout(LONGEST_GOODBYE, request.finished.wait()).await;
            sink.notify(answer, trouble.map_or(Notice::Done, Notice::Failed));
        });
    }

    fn answered(&self, call: Call, answer: Call) {
        let (found, sink) = (self.find(call), self.sink.clone());
        tokio::task::spawn_local(async move {
            // Thieves and those behind them wait for each other before they ask, as others do in the gate.
            if let Some((request, entry)) = found
                && !request.was_queued.get()
                && entry.thieves_of(&request.ask.id).is_empty()
            {
                entry.answered(vec![request], Instant::now()).await;
            }
            sink.notify(answer, Notice::Done);
        });
    }

    fn query(&self, Wanted { mutex, id }: Wanted, call: Call) {
        let Some(open) = self.asked_of(mutex, call) else { return };
        let sink = self.sink.clone();
        tokio::task::spawn_local(async move {
            let limit = open.entry.server.options.connect_timeout;
            let notice = match timeout(limit, showing::one(&open.entry, id.unwrap_or_else(|| open.id.clone()))).await {
                Ok(Ok(snapshot)) => Notice::Snapshot(snapshot),
                Ok(Err(error)) => Notice::Failed(error),
                Err(_) => Notice::Failed(no_answer(&open.entry.server)),
            };
            sink.notify(call, notice);
        });
    }

    /// Takes as long as there are locks; each exchange with the server has its limit.
    fn list(self: &Rc<Self>, mutex: MutexId, call: Call, ids: Vec<Arc<str>>) {
        let Some(open) = self.asked_of(mutex, call) else { return };
        let this = self.clone();
        showing::list(open.entry.clone(), call, ids, move |entry| this.ids_at(entry));
    }

    /// The ids of the mutexes and requests at a server.
    fn ids_at(&self, entry: &Rc<Entry>) -> Vec<Arc<str>> {
        let (mutexes, requests) = (self.mutexes.borrow(), self.requests.borrow());
        let is_there = |open: &Rc<Open>| Rc::ptr_eq(&open.entry, entry);
        let asked = requests
            .values()
            .filter(|request| mutexes.get(&request.mutex.get()).is_some_and(is_there));
        let opened = mutexes
            .values()
            .filter(|open| is_there(open))
            .map(|open| open.id.clone());
        opened.chain(asked.map(|request| request.ask.id.clone())).collect()
    }

    fn asked_of(&self, mutex: MutexId, call: Call) -> Option<Rc<Open>> {
        let open = self.mutexes.borrow().get(&mutex).cloned();
        if open.is_none() {
            let error = Error::new(Kind::NotOpen, "still not opened");
            self.sink.notify(call, Notice::Failed(error));
        }
        open
    }

    /// Withdraws and frees everything of the mutex; the last one of a server ends the connections.
    pub async fn close(&self, mutex: MutexId) {
        if let Some(express) = self.express.upgrade() {
            express.unseat(mutex);
        }
        let Some(open) = self.mutexes.borrow().get(&mutex).cloned() else {
            return;
        };
        open.closing.set(true);
        let entry = open.entry.clone();
        // Also what is on its way out already: nothing may be cut off by the end of the connections.
        let mut leaving = Vec::new();
        for request in self.requests.borrow().values() {
            if request.mutex.get() == mutex {
                leaving.push(request.clone());
            }
        }
        for request in &leaving {
            leaving::withdraw(&entry, request);
        }
        let all = async {
            for request in &leaving {
                request.finished.wait().await;
            }
        };
        let deadline = Instant::now() + entry.server.options.connect_timeout;
        leaving::confirmed(&entry, deadline, all).await;
        let is_another = |open: &Rc<Open>| Rc::ptr_eq(&open.entry, &entry) && !open.closing.get();
        if !self.mutexes.borrow().values().any(is_another) {
            leaving::confirmed(&entry, deadline, entry.cleared()).await;
        }
        self.mutexes.borrow_mut().remove(&mutex);
        entry.mutexes.borrow_mut().remove(&mutex);
        self.end_if_unused(&entry).await;
    }
}
