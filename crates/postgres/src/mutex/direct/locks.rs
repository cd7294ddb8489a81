//! What this process has at one server: the requests, and how each gets its lock, keeps it and gives it back.

use super::batch::Batches;
use super::calls;
use super::fence::{Fence, Tried};
use super::labels::Labels;
use super::request::{Claim, Claims, Phase, Request, State, is_joinable, withdrawn};
use super::waiting::Waiting;
use crate::client::connect::SessionId;
use crate::client::fault::{Fault, uncancelled};
use crate::client::login::Login;
use crate::mutex::key::Key;
use crate::mutex::poll::until_next_look;
use crate::mutex::sql::Verb;
use crate::session::control::Control;
use crate::session::dedicated::Session;
use crate::session::group::{Group, Purpose};
use crate::session::standing::Standing;
use futures_util::future::OptionFuture;
use ipc_mutex_backend::task::background::Detached;
use ipc_mutex_backend::url::Server;
use ipc_mutex_backend::{AcquireError, Grant, LockRequest, Owner, Released};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::mode::Mode;
use ipc_mutex_core::time::Moment;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::{Rc, Weak};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

/// How long connections stay open when nobody holds or waits, at most, unless `idle_timeout` says otherwise.
const IDLE: Duration = Duration::from_secs(10);
/// The same in a template, which nobody can copy meanwhile: CREATE DATABASE waits for up to 5 s.
const IDLE_IN_TEMPLATE: Duration = Duration::from_secs(1);
/// How often somebody looks whether there are connections to close.
const TIDY: Duration = Duration::from_millis(500);

/// Connections that nobody needs go back to the server.
struct Idle {
    /// How long connections stay open when nobody holds or waits. `None` keeps them.
    longest: Option<Duration>,
    /// Whether they were closed for that reason, and no request has found them open since.
    has_closed: Cell<bool>,
    used: Cell<Instant>,
    is_tidying: Cell<bool>,
}

impl Idle {
    fn new(server: &Server) -> Self {
        Self {
            longest: server.options.idle_timeout.or(match server.database.as_deref() {
                None | Some("template1") => IDLE_IN_TEMPLATE,
                Some(_) => IDLE.min(server.options.ttl),
            }),
            has_closed: Cell::new(false),
            used: Cell::new(Instant::now()),
            is_tidying: Cell::new(false),
        }
    }
}

/// The outcome of a try on the main session.
enum Try {
    Granted(Option<Tried>),
    Busy,
}

fn has_synchronous_standby(session: Rc<Session>) -> bool {
    session.has_synchronous_standby.get()
}

/// What this process has at one server.
pub struct Locks {
    pub group: Rc<Group>,
    pub main: Rc<Standing>,
    pub control: Rc<Control>,
    pub waiting: Rc<Waiting>,
    /// For each owner, the request for the first of two keys, and the one for the last or only key.
    pub requests: RefCell<HashMap<Owner, [Option<Rc<Request>>; 2]>>,
    pub claims: Rc<Claims>,
    pub fence: Fence,
    /// Each query under way has a clone.
    pub queries: Rc<()>,
    labels: Labels,
    batches: Batches,
    /// When the server last answered a try.
    pub last_try: Cell<Instant>,
    /// Tries at a time. Without a limit, thousands would take their locks before one is given back, and fill the server's table.
    tries: Semaphore,
    idle: Idle,
    /// Questions whether a writer waits, at a time. Each scans the server's whole lock table, before the heartbeats.
    looking: Semaphore,
}

impl Locks {
    pub fn new(server: &Server, login: Login) -> Rc<Self> {
        let group = Group::new(login);
        let main = Standing::new(&group, Purpose::Main, calls::prepare_soon);
        let control = Rc::new(Control::new(&group, &main));
        let claims: Rc<Claims> = Rc::default();
        let idle = Idle::new(server);
        Rc::new_cyclic(|this: &Weak<Locks>| {
            let (this, tidy) = (this.clone(), this.clone());
            // A new group has nobody yet who listens.
            let _ = group
                .on_open
                .set(Box::new(move || tidy.upgrade().iter().for_each(Self::tidy_soon)));
            let _ = group.on_end.set(Box::new(move |session, why| {
                if let Some(this) = this.upgrade() {
                    this.lose(session, why);
                }
            }));
            Locks {
                main,
                waiting: Waiting::new(&group, &control, &claims),
                fence: Fence::new(&control),
                queries: Rc::default(),
                control,
                group,
                requests: RefCell::default(),
                labels: Labels::new(&claims),
                claims,
                batches: Batches::new(),
                last_try: Cell::new(Instant::now()),
                tries: Semaphore::new(64),
                idle,
                looking: Semaphore::new(16),
            }
        })
    }

    /// The requests of one owner, in the order of their keys.
    pub fn parts(&self, owner: &Owner) -> impl DoubleEndedIterator<Item = Rc<Request>> + use<> {
        self.requests
            .borrow()
            .get(owner)
            .cloned()
            .into_iter()
            .flatten()
            .flatten()
    }

    /// When the server was last known to have all sessions of a hold.
    pub fn confirmed(&self, owner: &Owner) -> Option<Moment> {
        self.parts(owner).map(|part| Some(part.held_at()?.heard.get())).min()?
    }

    pub fn forget(self: &Rc<Self>, owner: &Owner) {
        self.requests.borrow_mut().remove(owner);
        self.tidy_soon();
    }

    /// Resolves when the server has granted or refused the lock. A grant that is there already is dated anew. The work goes on if nobody waits
    /// for it any more: somebody has to hear the answers.
    pub async fn decide(self: &Rc<Self>, ask: Rc<LockRequest>, key: Key, is_last: bool) -> Phase {
        let request = match self.parts(&ask.owner).find(|part| part.key == key) {
            Some(known) if !matches!(known.phase(), Phase::Refused(_) | Phase::Lost | Phase::Over(_)) => {
                if let Phase::Held(taken) = known.phase()
                    && let Some(session) = known.held_at()
                    && Box::pin(session.ping()).await.is_ok()
                {
                    let leased_at = session.heard.get();
                    return Phase::Held(Grant { leased_at, ..taken });
                }
                known
            }
            _ => {
                ask.restarted();
                let request = Request::new(key, is_last, ask);
                self.limit_deferral(&request);
                let owner = request.ask.owner.clone();
                self.requests.borrow_mut().entry(owner).or_default()[usize::from(is_last)] = Some(request.clone());
                tokio::select! {
                    biased;
                    () = Detached::new(self.clone().serve(request.clone())) => {}
                    // A try that waiting readers have joined is answered before they are.
                    _ = request.leaves(|phase| matches!(phase, Phase::Asking)), if is_joinable(request.ask.mode) => {}
                }
                request
            }
        };
        request.leaves(|phase| matches!(phase, Phase::Asking)).await
    }

    async fn serve(self: Rc<Self>, request: Rc<Request>) {
        match self.claim(&request).await {
            Ok(Some(claim)) => self.see_through(&claim).await,
            Ok(None) => {}
            Err(error) => request.enters(Phase::Refused(error.into())),
        }
    }

    /// Lets a reader join those of this process that have the lock or wait for it, if that passes no writer. All others get their own claim.
    async fn claim(self: &Rc<Self>, request: &Rc<Request>) -> Result<Option<Rc<Claim>>> {
        loop {
            let Some(others) = self.claims.readers_before(request) else {
                return Ok(Some(self.claims.begin(request)));
            };
            let is_awaited = Box::pin(self.is_awaited(&others, request)).await?;
            if request.is_withdrawn() {
                return Err(withdrawn());
            }
            // Meanwhile they may have left, or another reader with the same answer may have gone behind the writer.
            let are_last = (self.claims.readers_before(request)).is_some_and(|last| Rc::ptr_eq(&last, &others));
            if !are_last {
                continue;
            }
            if is_awaited {
                return Ok(Some(self.claims.begin(request)));
            }
            others.join(request);
            if others.state() == State::Held {
                self.complete(request.clone(), None).await;
            }
            return Ok(None);
        }
    }

    /// Whether a writer stands behind these readers in the server's queue. As long as they are not in the queue themselves, nobody does.
    async fn is_awaited(&self, readers: &Claim, request: &Request) -> Result<bool> {
        let Some(session) = readers.session().filter(|_| readers.state() != State::Trying) else {
            return Ok(false);
        };
        // A question that was sent after this reader came serves it too.
        let (came, main) = (clock::now(), self.main.session().await?);
        let mut last = readers.last_look.lock().await;
        if let Some((_, answer)) = last.filter(|(sent, _)| *sent > came) {
            return Ok(answer);
        }
        let _turn = self.looking.acquire().await;
        if request.is_withdrawn() {
            return Err(withdrawn());
        }
        let sent = clock::now();
        let is_awaited =
            async |_| calls::one(&main, Verb::IsAwaited, Mode::Shared, readers.key, Some(session.id.pid)).await;
        Ok(last.insert((sent, uncancelled(is_awaited).await?)).1)
    }

    /// Sees a claim through until its requests have the lock, or know why not.
    async fn see_through(self: &Rc<Self>, claim: &Rc<Claim>) {
        let refusal = match self.obtain(claim).await {
            Ok(mut tried) if claim.state() != State::Ending => {
                claim.granted();
                let members = claim.members();
                if is_joinable(claim.mode) {
                    // A former session of ours may share the lock, and would keep it. Only now is the server known to be there.
                    let _ = Box::pin(self.control.end_left_behind()).await;
                }
                for member in members {
                    let tried = tried.take_if(|tried| tried.is_for(&member));
                    self.complete(member, tried).await;
                }
                return;
            }
            Ok(_) => {
                Box::pin(self.unlock(claim)).await;
                withdrawn().into()
            }
            Err(refusal) => refusal,
        };
        // Who came from now on would be told how others' wait has ended.
        claim.enters(State::Ending);
        // A session that was given up must not go on waiting, or be granted the lock, for nobody. If this fails, release() sees to it.
        let _ = Box::pin(self.control.end_left_behind()).await;
        self.claims.remove(claim);
        for member in claim.dissolve() {
            member.enters(Phase::Refused(refusal.clone()));
        }
    }

    /// Takes the lock on the main session if it is free, else waits for it.
    async fn obtain(self: &Rc<Self>, claim: &Rc<Claim>) -> Result<Option<Tried>, AcquireError> {
        let is_tidy = || self.group.left_behind.borrow().is_empty();
        if claim.waits()
            && is_tidy()
            && let Some(slot) = self.waiting.slot_without_a_try(claim)
        {
            return Box::pin(self.waiting.wait(claim, Rc::new(slot), false))
                .await
                .map(|()| None);
        }
        let slots = &self.waiting.slots;
        let (mut permit, mut turn, mut stealing, mut has_tidied) = (None, None, None, false);
        let slot = loop {
            let holds = || !self.claims.all(|other| other.state() == State::Held).is_empty();
            match self.try_on_main(claim).await {
                Ok(Try::Granted(tried)) => return Ok(tried),
                Ok(Try::Busy) => {}
                // The server is there, and our own stolen locks may be what leaves no room for a main session: the thief's time runs on.
                Err(error) if claim.steals && error.kind == Kind::Connect && holds() => {}
                Err(error) => {
                    if claim.state() == State::Waiting {
                        claim.was_let_in();
                    }
                    return Err(error.into());
                }
            }
            if !is_tidy() && !std::mem::replace(&mut has_tidied, true) {
                // A former session of ours may have it. Should this fail, the lock is taken.
                let _ = Box::pin(self.control.end_left_behind()).await;
                continue;
            }
            if !claim.stands_in_line() {
                return Err(AcquireError::Busy);
            }
            if claim.steals {
                let begun = *stealing.get_or_insert_with(Instant::now);
                if Box::pin(self.waiting.steal(claim, begun)).await? {
                    return Ok(None);
                }
                continue;
            }
            // Who had to wait for the right to wait has looked at the lock once more: a connection may have become needless.
            let has_room = self.waiting.has_room();
            if let Some(slot) = self.waiting.slot(permit.take()) {
                break slot;
            }
            let new_turn = || Box::pin(slots.clone().acquire_owned());
            turn = has_room.then(|| turn.take().unwrap_or_else(new_turn));
            tokio::select! {
                biased;
                error = claim.ending() => return Err(error.into()),
                // The semaphore is never closed.
                Some(given) = OptionFuture::from(turn.as_mut()) => (permit, turn) = (given.ok(), None),
                () = until_next_look() => {}
            }
        };
        drop(turn);
        Box::pin(self.waiting.wait(claim, Rc::new(slot), true))
            .await
            .map(|()| None)
    }

    /// Takes the lock on the main session if it is free. To PostgreSQL a session is one owner, which would be granted its own locks again: so it is
    /// asked only for what no claim has there, or right behind that claim's release. The server hands a released lock to its waiters at once, so such a
    /// try passes none of them.
    async fn try_on_main(&self, claim: &Rc<Claim>) -> Result<Try> {
        let main = self.main.session().await.inspect_err(|_| self.make_room())?;
        let leaving = loop {
            match &self.claims.others_at(&main, claim)[..] {
                [] => break None,
                [other] if other.is_released_once.get() => break Some(other.clone()),
                [other, ..] if other.state() == State::Ending => other.gone().await,
                _ => return Ok(Try::Busy),
            }
        };
        claim.moves_to(Some(&main));
        // A badge's slots are in the server's table already.
        let turn = OptionFuture::from((!claim.is_badge()).then(|| self.tries.acquire())).await;
        if claim.state() == State::Ending {
            claim.moves_to(None);
            return Err(withdrawn());
        }
        let early = self.fence.before_try(claim);
        if early.is_some() {
            // Lets the commit leave first.
            yield_now().await;
        }
        let tried = self.try_behind(leaving, &main, claim).await;
        drop(turn);
        if let Ok(age) = tried {
            self.last_try.set(Instant::now());
            self.fence.after_try(claim, age.is_some());
        }
        if let Ok(Some(age)) = tried
            && main.is_open()
        {
            return Ok(Try::Granted(early.map(|early| Tried { early, age })));
        }
        if early.is_some() {
            self.fence.missed();
        }
        if tried.is_err() {
            // Whatever it had done before.
            Box::pin(self.free(&main, claim)).await;
        }
        claim.moves_to(None);
        match tried? {
            Some(_) => Err(main.lost()),
            None => Ok(Try::Busy),
        }
    }

    /// Sends a try, without waiting for the release of the claim that is `leaving` the session.
    async fn try_behind(
        &self,
        leaving: Option<Rc<Claim>>,
        main: &Rc<Session>,
        claim: &Claim,
    ) -> Result<Option<i32>, Fault> {
        if let Some(leaving) = &leaving {
            let tried = self.batches.try_lock(main, claim.mode, claim.key).await;
            leaving.gone().await;
            // A repeated release may have freed what this try has taken.
            if tried.is_ok() && leaving.is_released_once.get() {
                return tried;
            }
        }
        uncancelled(async |again| {
            if again || leaving.is_some() {
                // An earlier try may have taken the lock, and the session would have it twice.
                self.batches.unlock(main, claim.mode, claim.key).await?;
            }
            self.batches.try_lock(main, claim.mode, claim.key).await
        })
        .await
    }

    /// Whether no token may be [deferred](super::deferred) at present.
    fn draws_all_tokens(&self) -> bool {
        self.main.current().is_some_and(has_synchronous_standby) || Rc::strong_count(&self.queries) > 1
    }

    fn limit_deferral(&self, request: &Request) {
        let must_draw = || self.draws_all_tokens() || request.held_at().is_some_and(has_synchronous_standby);
        request.defers.update(|defers| defers && !must_draw());
    }

    /// Makes a grant of the server a hold, with a token if one is wanted.
    async fn complete(self: &Rc<Self>, request: Rc<Request>, tried: Option<Tried>) {
        if let Some(session) = request.held_at() {
            self.labels.show(&session, &request).await;
        }
        self.limit_deferral(&request);
        let awaits_label = || request.held_at().is_some_and(|session| session.is_renaming());
        if !(request.wants_token() || request.defers_token() && awaits_label()) {
            return Self::settle(&request, None);
        }
        let this = self.clone();
        tokio::task::spawn_local(async move {
            let token = tokio::select! {
                biased;
                error = request.withdrawal() => Err(error),
                token = this.fence.before_grant(&request, tried) => token,
            };
            match token {
                Ok(token) => Self::settle(&request, token),
                Err(error) => {
                    Box::pin(this.give_back(&request)).await;
                    // Unless its session has ended meanwhile.
                    if request.is_asking() {
                        request.enters(Phase::Refused(error.into()));
                    }
                }
            }
        });
    }

    fn settle(request: &Request, token: Option<u64>) {
        if !request.is_asking() {
            return; // Its session has ended meanwhile.
        }
        request.enters(match request.held_at() {
            None => Phase::Lost,
            Some(session) => Phase::Held(Grant {
                token,
                // The session lives since then, and with it what it holds.
                leased_at: session.heard.get(),
            }),
        });
    }

    /// Gives the request's part of a claim back, and with the last part the lock. A connection that ends meanwhile has given it back as well,
    /// but nobody knows when.
    pub async fn give_back(self: &Rc<Self>, request: &Rc<Request>) -> Phase {
        let Some((claim, session)) = request.claim().zip(request.held_at()) else {
            return Phase::Lost;
        };
        if !claim.leave(request) {
            let phase = self.unlock(&claim).await;
            claim.dissolve();
            return phase;
        }
        if let Some(other) = claim.last() {
            self.labels.show(&session, &other).await;
        }
        if session.is_renaming() {
            // Who asks after the release sees the new name.
            let _ = Box::pin(session.ping()).await;
        }
        match session.is_open() {
            true => Phase::Over(Released::Freed),
            false => Phase::Lost,
        }
    }

    async fn unlock(self: &Rc<Self>, claim: &Rc<Claim>) -> Phase {
        let Some(session) = claim.session() else {
            return Phase::Lost;
        };
        claim.is_released_once.set(true);
        let freed = self.free(&session, claim).await;
        self.claims.remove(claim);
        self.labels.released(&session).await;
        if freed.is_some() && session.purpose == Purpose::Wait {
            let contended = claim.contended.get().map(|left| (claim.key, left));
            self.waiting.give_back(session, contended);
            self.tidy_soon();
        }
        match freed {
            Some(true) => Phase::Over(Released::Freed),
            Some(false) => Phase::Over(Released::NotHeld),
            None => Phase::Lost,
        }
    }

    /// Whether the session had the lock, which it has no more. `None`: the session has ended.
    async fn free(&self, session: &Rc<Session>, claim: &Claim) -> Option<bool> {
        self.insist(session, async |again| {
            let freed = self.batches.unlock(session, claim.mode, claim.key).await;
            // If it was cancelled after it had done its work, the next one finds nothing.
            Ok(freed.inspect_err(|_| claim.is_released_once.set(false))? || again)
        })
        .await
    }

    /// Repeats a statement that frees locks until it succeeds. `None`: the session has ended, which frees them too.
    pub async fn insist<T>(&self, session: &Session, free: impl AsyncFn(bool) -> Result<T, Fault>) -> Option<T> {
        let is_other_hold = |other: &Claim| other.state() == State::Held && other.is_at(session);
        loop {
            match uncancelled(&free).await {
                Ok(freed) => return Some(freed),
                Err(Fault::Gone(_)) => return None,
                // The end of the session would cost the other locks there. Rights come back.
                Err(_) if !self.claims.all(is_other_hold).is_empty() => until_next_look().await,
                Err(Fault::Cancelled(error) | Fault::Refused(error)) => session.cut(error),
            }
        }
    }

    /// A session has ended, and with it what it held.
    fn lose(&self, session: SessionId, why: &Error) {
        let held = |claim: &Claim| claim.state() == State::Held && claim.session().is_some_and(|at| at.id == session);
        for claim in self.claims.all(held) {
            self.claims.remove(&claim);
            for request in claim.dissolve() {
                let was_held = matches!(request.phase(), Phase::Held(_));
                if was_held || request.is_asking() {
                    request.enters(Phase::Lost);
                }
                // While the second key is missing, acquire() finds the loss of the first.
                let is_hold = request.is_last
                    || self
                        .parts(&request.ask.owner)
                        .any(|part| part.is_last && part.is_granted());
                if was_held && is_hold {
                    self.group
                        .login
                        .context
                        .lose(&request.ask, &why.message, why.cause.clone());
                }
            }
        }
    }

    /// Closes the connections if nobody holds or waits. The next one may lead to another server.
    pub fn leave_if_unused(&self) {
        if self.requests.borrow().is_empty() {
            self.main.close();
            let _ = self.control.close();
            self.group.home.set(None);
        }
    }

    /// The main session could not be opened. In a pool that is nearly full, sessions that look after nothing may be what keeps it out.
    pub fn make_room(&self) {
        let is_at_server = |claim: &Claim| claim.session().is_some();
        if self.claims.all(is_at_server).is_empty() {
            let _ = self.control.close();
        }
    }

    /// `None` if unused connections stay open.
    pub fn idle_timeout(&self) -> Option<Duration> {
        self.idle.longest
    }

    /// Whether `ask` needs a connection that was closed for being idle.
    pub fn needs_login(&self, ask: &LockRequest) -> bool {
        let draws = ask.fenced && (!ask.defers_token.get() || self.draws_all_tokens());
        let is_open = || self.main.current().is_some() && (!draws || self.control.tokens.current().is_some());
        self.idle.has_closed.update(|has_closed| has_closed && !is_open());
        self.idle.has_closed.get()
    }

    /// Closes connections when nobody has needed them for a while.
    pub fn tidy_soon(self: &Rc<Self>) {
        self.idle.used.set(Instant::now());
        if self.idle.is_tidying.replace(true) {
            return;
        }
        let this = Rc::downgrade(self);
        tokio::task::spawn_local(async move {
            loop {
                sleep(TIDY).await;
                let Some(this) = this.upgrade() else { return };
                let (some_idle, in_use) = (this.waiting.tidy(), !this.requests.borrow().is_empty());
                let Idle { longest, used, .. } = &this.idle;
                let is_over = longest.is_some_and(|longest| used.get().elapsed() >= longest);
                if is_over && !in_use {
                    this.idle.has_closed.set(true);
                    this.leave_if_unused();
                }
                if !some_idle && (in_use || is_over || longest.is_none()) {
                    return this.idle.is_tidying.set(false);
                }
            }
        });
    }
}
