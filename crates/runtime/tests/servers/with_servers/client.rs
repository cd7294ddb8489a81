//! A backend that stands for a process, and its requests. Calls come in the order that the runtime keeps.

use ipc_mutex_backend::url::Server;
use ipc_mutex_backend::{AcquireError, Attempt, Backend, Event, Grant, Identity, LockRequest, Owner, Released};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::Result;
use ipc_mutex_core::mode::Mode;
use ipc_mutex_runtime::stores;
use ipc_mutex_testing::{LIMIT, Process};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{Instant, sleep, timeout, timeout_at};

pub const LOCK: &str = "lock";
pub const LABEL: &str = "some label";

pub async fn in_time<T>(what: &str, work: impl Future<Output = T>) -> T {
    let outcome = timeout(LIMIT, work).await;
    outcome.unwrap_or_else(|_| panic!("waited in vain for {what}"))
}

thread_local! {
    /// When a request to this thread's store was last granted.
    static LAST_GRANT: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// Awaits a grant for as long as others get theirs. On a busy machine, a queue that moves can take longer than [`LIMIT`].
async fn in_turn<T>(acquire: impl Future<Output = Result<T, AcquireError>>) -> Result<T, AcquireError> {
    let (mut acquire, mut since) = (pin!(acquire), Instant::now());
    loop {
        if let Ok(answer) = timeout_at(since + LIMIT, &mut acquire).await {
            return answer.inspect(|_| LAST_GRANT.set(Some(Instant::now())));
        }
        let later = LAST_GRANT.get().filter(|at| *at > since);
        since = later.expect("waited in vain for a grant");
    }
}

pub async fn eventually(what: &str, is_so: impl AsyncFn() -> bool) {
    in_time(what, async {
        while !is_so().await {
            sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
}

#[derive(Clone)]
pub struct Client {
    pub backend: Rc<dyn Backend>,
    state: Rc<RefCell<State>>,
}

struct State {
    instance: String,
    /// The lock of each request so far.
    ids: Vec<Arc<str>>,
    events: UnboundedReceiver<Event>,
    lost: BTreeSet<Owner>,
}

impl Client {
    pub async fn connect(server: &Server) -> Result<Self> {
        let instance = Identity::of_this_process(String::new()).instance;
        let joining = Process::join(&instance, |context| stores::connect(server, context));
        let Process { backend, events } = in_time("a connection", joining).await?;
        let state = Rc::new(RefCell::new(State {
            instance,
            ids: Vec::new(),
            events,
            lost: BTreeSet::new(),
        }));
        Ok(Self { backend, state })
    }

    pub fn request(&self, id: &str, mode: Mode, attempt: Attempt) -> Request {
        let mut state = self.state.borrow_mut();
        state.ids.push(id.into());
        let owner = Owner(format!("{}-{:x}", state.instance, state.ids.len()).into());
        let spec = LockRequest::new(id.into(), owner, mode, attempt, self.backend.terms().lease);
        Request {
            client: self.clone(),
            spec: Rc::new(spec.shown_as(Some(LABEL.into()), 3, clock::wall_ms())),
            token: Cell::new(None),
        }
    }

    pub fn writer(&self) -> Request {
        self.request(LOCK, Mode::Exclusive, Attempt::Wait)
    }

    pub fn reader(&self) -> Request {
        self.request(LOCK, Mode::Shared, Attempt::Wait)
    }

    /// Whether a try is refused. No release follows a refusal.
    pub async fn is_busy(&self, id: &str, mode: Mode) -> bool {
        let request = self.request(id, mode, Attempt::Try);
        match request.acquire().await {
            Err(AcquireError::Busy) => return true,
            answer => answer.unwrap(),
        };
        request.free().await;
        false
    }

    pub async fn renew(&self, requests: impl IntoIterator<Item = &Request>) -> Result<()> {
        let specs = requests.into_iter().map(|request| request.spec.clone()).collect();
        let lost = in_time("a renewal", self.backend.renew(specs)).await?;
        self.state.borrow_mut().lost.extend(lost);
        Ok(())
    }

    pub fn ids(&self) -> Vec<Arc<str>> {
        self.state.borrow().ids.clone()
    }
}

#[derive(Clone)]
pub struct Request {
    client: Client,
    pub spec: Rc<LockRequest>,
    token: Cell<Option<u64>>,
}

impl Request {
    pub fn fenced(mut self, fenced: bool) -> Self {
        Rc::get_mut(&mut self.spec).unwrap().fenced = fenced;
        self
    }

    /// One call of `acquire`. A grant makes the request a hold.
    pub async fn acquire(&self) -> Result<Grant, AcquireError> {
        let grant = in_turn(self.client.backend.acquire(self.spec.clone())).await?;
        assert!(grant.leased_at <= clock::now());
        assert!(grant.token.is_some() || !self.spec.fenced);
        self.token.set(grant.token);
        self.spec.granted();
        self.spec.lease.begin(grant.leased_at, clock::now());
        Ok(grant)
    }

    pub async fn take(self) -> Self {
        self.acquire().await.unwrap();
        self
    }

    pub fn begin(self) -> Waiter {
        Waiter {
            task: spawn_local(self.clone().take()),
            request: self,
        }
    }

    pub fn token(&self) -> u64 {
        self.token.get().unwrap()
    }

    pub async fn release(&self) -> Released {
        in_time("a release", self.client.backend.release(self.spec.clone()))
            .await
            .unwrap()
    }

    /// Releases a hold that must have lasted.
    pub async fn free(&self) {
        assert_eq!(self.release().await, Released::Freed);
        assert!(!self.is_lost());
    }

    /// Whether a renewal or an event has reported the end of the hold.
    pub fn is_lost(&self) -> bool {
        let mut state = self.client.state.borrow_mut();
        while let Ok(event) = state.events.try_recv() {
            if let Event::Lost { owner, .. } | Event::Stolen(owner) = event {
                state.lost.insert(owner);
            }
        }
        state.lost.contains(&self.spec.owner)
    }
}

/// A request whose `acquire` is under way.
pub struct Waiter {
    pub request: Request,
    task: JoinHandle<Request>,
}

impl Waiter {
    pub fn is_waiting(&self) -> bool {
        !self.task.is_finished()
    }

    pub async fn granted(self) -> Request {
        self.task.await.unwrap()
    }

    /// Drops the future of `acquire`. A release must follow.
    pub async fn stop(self) -> Request {
        self.task.abort();
        assert!(!self.task.await.is_err_and(|error| error.is_panic()));
        self.request
    }

    pub async fn cancel(self) -> Released {
        self.stop().await.release().await
    }
}
