//! Waiting for a lock in the server's own queue, and leaving it.
//!
//! A session that waits can do nothing else, so each wait has a session of its own, which then holds the lock until it is given
//! back. It waits only while it holds nothing, so that PostgreSQL's deadlock detector never sees a circle through us.
//!
//! Known limits:
//!
//! - If a lock is released or requested while its waits restart, a later waiter may get it. If a restart is cut off, as by `pg_terminate_backend()`,
//!   the waiters stay out of order.
//! - A wait that is given up ends its session, so the next wait may have to log in first. After a wait that has spent most of its time on the login,
//!   the next one opens a spare session too, so that a backlog can clear.
//! - A request queues at once for a lock that was contended a moment ago, so a steal overtakes it.
//! - Waiters of another role or of version 1 stay ahead of a steal, and can delay other steals in the database.
//! - With a role that may have one connection, a free lock may be refused after a restart of the server, for as long as another request waits for it.
//! - Each stolen lock keeps a session, up to three times `max_waiting`. A further steal, or one for which the server has no connection, retries every
//!   second, and fails after twice the `ttl` plus `connect_timeout`. Processes that steal one lock at the same time take a heartbeat each, so the
//!   last of many can fail in the same way.

use super::allowance::{Allowance, Seat};
use super::calls;
use super::request::{Claim, Claims, State, is_joinable, withdrawn};
use super::turns::Turns;
use crate::client::fault::{self, uncancelled};
use crate::mutex::key::Key;
use crate::mutex::{label, sql};
use crate::options::Options;
use crate::session::control::Control;
use crate::session::dedicated::Session;
use crate::session::group::{Group, Purpose};
use crate::session::sql::guard;
use futures_util::FutureExt;
use futures_util::future::try_join;
use ipc_mutex_backend::task::background::Detached;
use ipc_mutex_backend::{AcquireError, Event};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind, Result};
use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, sleep, timeout};
use tokio_postgres::Row;

/// How long a session that nobody needs stays open for the next wait.
const IDLE: Duration = Duration::from_secs(3);
/// How many of them stay open like that.
const IDLING: usize = 8;
/// How often a lock that was contended is waited for without a try before somebody looks whether it still is.
const TAKEN_FOR_GRANTED: u8 = 31;
/// How often somebody looks whether a wait is in another's way: less than the server's `deadlock_timeout`.
const WATCH: Duration = Duration::from_millis(250);
/// The lease counts from the start of a wait that is no longer than this. After a longer one, a heartbeat dates it anew.
const SHORT_WAIT: Duration = Duration::from_secs(1);
/// The oldest snapshot that a wait may keep, in seconds.
const OLDEST: u64 = 20;

/// For each wait that a process may have, so many locks may be held on the sessions on which they were waited for.
const HELD: usize = 3;
/// How long the right to wait stays unused after a session for it could not be opened. Each refused login costs the server a process.
const REFUSED: Duration = Duration::from_secs(1);

/// The right to wait at the server.
pub struct Slot {
    permit: Rc<OwnedSemaphorePermit>,
    seat: Rc<Seat>,
}

/// Who gets a session when it is ready.
type Taker = oneshot::Sender<Result<Rc<Session>>>;

/// A session that holds nothing and executes nothing.
struct Spare {
    session: Rc<Session>,
    since: Instant,
    /// The lock that the session waited for, see [`Claim::contended`].
    contended: Option<(Key, u8)>,
}

impl Spare {
    fn waited_for(&self, key: Key) -> bool {
        self.contended.is_some_and(|(seen, _)| seen == key)
    }
}

pub struct Waiting {
    group: Rc<Group>,
    control: Rc<Control>,
    claims: Rc<Claims>,
    /// Each wait costs a connection, of which a server has 100 by default.
    pub slots: Arc<Semaphore>,
    /// The same for thieves, who must not wait for those: one from the wait to the release.
    thefts: Arc<Semaphore>,
    pub allowance: Allowance,
    idle: RefCell<Vec<Spare>>,
    /// One for each session that is being opened.
    takers: RefCell<Vec<Weak<RefCell<Taker>>>>,
    /// Whether the last wait that failed had spent most of its time on a login.
    was_late: Cell<bool>,
    is_watching: Cell<bool>,
    /// Each claim that was granted after a wait has a clone.
    granted: Rc<()>,
}

impl Waiting {
    pub fn new(group: &Rc<Group>, control: &Rc<Control>, claims: &Rc<Claims>) -> Rc<Self> {
        let slots = usize::try_from(Options::of(&group.login.options).max_waiting).unwrap_or(usize::MAX);
        let waiting = Rc::new(Self {
            allowance: Allowance::new(Options::of(&group.login.options).connection_limit()),
            group: group.clone(),
            control: control.clone(),
            claims: claims.clone(),
            slots: Arc::new(Semaphore::new(slots.min(Semaphore::MAX_PERMITS))),
            thefts: Arc::new(Semaphore::new(slots.saturating_mul(HELD).min(Semaphore::MAX_PERMITS))),
            idle: RefCell::default(),
            takers: RefCell::default(),
            was_late: Cell::new(false),
            is_watching: Cell::new(false),
            granted: Rc::default(),
        });
        let this = Rc::downgrade(&waiting);
        group
            .login
            .budget
            .on_refusal(move |error| this.upgrade().iter().for_each(|this| this.shrink(error)));
        waiting
    }

    /// The server is out of connections, which the application needs too. The newest waits give theirs back, and poll.
    fn shrink(&self, refusal: &Error) {
        self.close().for_each(drop);
        let mut seated = self.seated();
        let surplus = self.allowance.refused(seated.len(), refusal);
        seated.retain(|claim| claim.state() == State::Waiting && !claim.steals);
        seated.sort_by_cached_key(|claim| claim.members().first().map(|first| first.ask.since));
        for session in seated.iter().rev().take(surplus).filter_map(|claim| claim.session()) {
            session.cut(refusal.clone());
        }
    }

    /// The claims that have a session of their own.
    fn seated(&self) -> Vec<Rc<Claim>> {
        let is_own = |session: Rc<Session>| session.purpose == Purpose::Wait && session.is_open();
        self.claims.all(|claim| claim.session().is_some_and(is_own))
    }

    fn is_crowded(&self) -> bool {
        self.allowance
            .is_exceeded_by(|| self.seated().len() + self.idle.borrow().len())
    }

    /// The right to wait, if there is room. `permit` is one of [`slots`](Self::slots) that the caller has waited for.
    pub fn slot(&self, permit: Option<OwnedSemaphorePermit>) -> Option<Slot> {
        let permit = permit.or_else(|| self.slots.clone().try_acquire_owned().ok());
        self.with_seat(permit.filter(|_| self.has_room())?)
    }

    fn with_seat(&self, permit: OwnedSemaphorePermit) -> Option<Slot> {
        let (permit, seat) = (Rc::new(permit), Rc::new(self.allowance.seat()?));
        Some(Slot { permit, seat })
    }

    /// Whether another wait may begin: each one that is granted keeps its connection.
    pub fn has_room(&self) -> bool {
        let held = Rc::strong_count(&self.granted) - 1;
        self.allowance.has_room()
            && held / HELD < usize::try_from(Options::of(&self.group.login.options).max_waiting).unwrap_or(usize::MAX)
    }

    /// The right to wait for a lock that was contended a moment ago, if the session is at hand on which that was seen. To wait
    /// at once spares a try that would be in vain, and costs no more than the try should the lock be free.
    pub fn slot_without_a_try(&self, claim: &Claim) -> Option<Slot> {
        let idle = self.idle.borrow();
        let fits = |spare: &&Spare| spare.waited_for(claim.key) && spare.session.is_of_use();
        let (_, left) = idle.iter().find(fits)?.contended?;
        let slot = self.with_seat(self.slots.clone().try_acquire_owned().ok()?)?;
        claim.contended.set(left.checked_sub(1));
        Some(slot)
    }

    /// [`wait`](Self::wait) for a thief whose time counts from `begun`. `false`: there is no session for it yet, and the lock is worth another try.
    pub async fn steal(self: &Rc<Self>, claim: &Rc<Claim>, begun: Instant) -> Result<bool, AcquireError> {
        let over_cap = || not_stolen(claim, "that needs another connection (see option `max_connections`)");
        if !self.allowance.allows_waits() {
            return Err(AcquireError::Fatal(over_cap()));
        }
        let pause = async || timeout(REFUSED, claim.ending()).await.map_or(Ok(()), Err);
        let theft = tokio::select! {
            biased;
            theft = self.thefts.clone().acquire_owned() => theft.ok(),
            paused = pause() => paused.map(|()| None)?,
        };
        let refusal = match theft.map(|permit| self.with_seat(permit).map(Rc::new)) {
            None => not_stolen(
                claim,
                "this process has too many stolen locks (see option `max_waiting`)",
            ),
            Some(None) => pause().await.map(|()| over_cap())?,
            Some(Some(theft)) => match self.wait(claim, theft.clone(), true).await {
                Ok(()) => {
                    claim.theft.set(Some(theft.permit.clone()));
                    return Ok(true);
                }
                Err(AcquireError::Unavailable(error)) if claim.session().is_none() => {
                    pause().await?;
                    not_stolen(claim, "that needs another connection").because(error.cause.unwrap_or(error.message))
                }
                Err(refusal) => return Err(refusal),
            },
        };
        match begun.elapsed() < self.patience() {
            true => Ok(false),
            false => Err(AcquireError::Fatal(refusal)),
        }
    }

    /// How long a thief waits. The lease of a process that stands still is over by then.
    fn patience(&self) -> Duration {
        2 * self.group.login.terms.ttl + self.group.login.options.connect_timeout
    }

    /// Resolves when the server has granted the lock to a session of its own. On `Err` that session is at its end on this side, and to be ended
    /// at the server.
    pub async fn wait(self: &Rc<Self>, claim: &Rc<Claim>, slot: Rc<Slot>, was_tried: bool) -> Result<(), AcquireError> {
        claim.enters(State::Waiting);
        let begun = Instant::now();
        let session = tokio::select! {
            biased;
            error = claim.ending() => return Err(error.into()),
            session = self.ready(claim.key, slot.clone()) => session?,
        };
        // The server has refused another login beside this one.
        if let Some(refusal) = self.allowance.shortage().filter(|_| !claim.steals && self.is_crowded()) {
            session.close();
            return Err(refusal.into());
        }
        claim.seat.set(Some(slot.seat.clone()));
        let login = begun.elapsed();
        if was_tried {
            claim.contended.set(Some(TAKEN_FOR_GRANTED));
        }
        claim.moves_to(Some(&session));
        for member in claim.members() {
            member.has_to_wait();
            member.ask.accepted();
        }
        self.watch();
        if let Some(first) = claim.members().first() {
            label::rename(&session, claim.key, &first.ask);
        }
        let answer = self.control.patiently(&session, self.answer(&session, claim)).await;
        match answer {
            Ok(()) if session.is_open() => {
                claim.counted.replace(Some(self.granted.clone()));
                Ok(())
            }
            Ok(()) => Err(session.lost().into()),
            Err(refusal) => {
                if matches!(refusal, AcquireError::Unavailable(_)) {
                    claim.was_let_in();
                }
                self.was_late
                    .set(claim.state() == State::Ending && begun.elapsed() < 2 * login);
                // The lock may have been granted before that.
                session.cut(match &refusal {
                    AcquireError::Unavailable(error) | AcquireError::Fatal(error) => error.clone(),
                    AcquireError::Busy | AcquireError::Withheld(_) => session.lost(),
                });
                Err(refusal)
            }
        }
    }

    /// A session to wait for `key`. One that is being opened when nobody wants it any more is there for the next: else waits that are shorter than a
    /// login would open one after the other, and none would ever reach the server's queue.
    async fn ready(self: &Rc<Self>, key: Key, slot: Rc<Slot>) -> Result<Rc<Session>> {
        let (tell, told) = oneshot::channel();
        // A wait that is given up costs its session. In a backlog each would be late for that reason, unless one finds a session open.
        if self.was_late.take()
            && self.idle.borrow().is_empty()
            && let Some(slot) = self.slot(None)
        {
            tokio::task::spawn_local(self.clone().prepare(key, Rc::new(slot), oneshot::channel().0));
        }
        match self.unwanted() {
            Some(taker) => drop(taker.replace(tell)),
            None => Detached::new(self.clone().prepare(key, slot, tell)).await,
        }
        told.await.unwrap_or_else(|_| Err(withdrawn()))
    }

    /// One that is being opened for nobody, unless another is idle.
    fn unwanted(&self) -> Option<Rc<RefCell<Taker>>> {
        let mut takers = self.takers.borrow_mut();
        takers.retain(|taker| taker.strong_count() > 0);
        let mut all = takers.iter().filter_map(Weak::upgrade);
        all.find(|taker| taker.borrow().is_closed() && self.idle.borrow().is_empty())
    }

    async fn prepare(self: Rc<Self>, key: Key, slot: Rc<Slot>, taker: Taker) {
        let taker = Rc::new(RefCell::new(taker));
        self.takers.borrow_mut().push(Rc::downgrade(&taker));
        // What looks after the wait is there before the wait.
        let ready = tokio::try_join!(self.take(key), self.control.session());
        if ready.is_err() {
            tokio::task::spawn_local(sleep(REFUSED).map(|()| drop(slot)));
        }
        if let Some(taker) = Rc::into_inner(taker)
            && let Err(Ok(spare)) = taker.into_inner().send(ready.map(|(session, _)| session))
        {
            self.give_back(spare, None);
            self.group.has_opened();
        }
    }

    async fn answer(&self, session: &Session, claim: &Rc<Claim>) -> Result<(), AcquireError> {
        let ttl = self.group.login.terms.ttl;
        // Readers can join during the wait.
        let may_defer = is_joinable(claim.mode) || claim.first().is_some_and(|first| first.defers_token());
        let granted = async {
            uncancelled(async |again| {
                let wait = sql::wait(claim.mode, claim.key, claim.steals, again, &guard(session.id.marker));
                // A wait does not see a reload. So the question is a message of its own, which the server reads right after the grant.
                let standby = async {
                    match may_defer {
                        true => session.ask_for_standby().await,
                        false => Ok(()),
                    }
                };
                try_join(session.execute_one(&wait), standby).await
            })
            .await?;
            // The server counts the lease from when it sent the grant, which may be any time since it was asked.
            if clock::now().since(session.heard.get()) > SHORT_WAIT.min(ttl / 10) {
                session.ping().await?;
            }
            Ok::<_, Error>(())
        };
        tokio::select! {
            biased;
            granted = granted => Ok(granted?),
            error = claim.ending() => Err(error.into()),
            () = sleep(self.patience()), if claim.steals => Err(self.stubborn(session, claim).await),
        }
    }

    /// Somebody who has the lock does not let go of it: not one of us, or not in the same role. Unless nobody else has it, and only the
    /// answer has not come.
    async fn stubborn(&self, session: &Session, claim: &Claim) -> AcquireError {
        let holders: Vec<_> = match calls::who(&self.control, Some(claim.key)).await {
            Ok(rows) => rows.iter().filter(|row| row.is_granted).map(|row| row.pid).collect(),
            Err(error) => return error.into(),
        };
        if holders.iter().all(|pid| *pid == Some(session.id.pid)) {
            return fault::silent(&session.peer, self.group.login.terms.ttl).into();
        }
        let cause = match holders.into_iter().collect::<Option<Vec<i32>>>() {
            Some(pids) => format!(
                "held by the server's sessions {pids:?}, which their role or one with pg_signal_backend can end by pg_terminate_backend()"
            ),
            None => "held by a prepared transaction, see pg_prepared_xacts".to_owned(),
        };
        AcquireError::Fatal(not_stolen(claim, "its holder does not let go of it").because(cause))
    }

    /// Sees to it, while somebody waits here, that no wait of sessions like ours is in anybody's way, and that thieves get theirs.
    fn watch(self: &Rc<Self>) {
        if self.is_watching.replace(true) {
            return;
        }
        let this = self.clone();
        tokio::task::spawn_local(async move {
            let waits = |claim: &Claim| claim.state() == State::Waiting;
            let mut turns = Turns::default();
            while !this.claims.all(waits).is_empty() {
                // A thief is in a hurry.
                let steals = |claim: &Claim| claim.steals && waits(claim);
                let is_urgent = !this.claims.all(steals).is_empty();
                turns.pause(WATCH / if is_urgent { 10 } else { 1 }).await;
                // The look of another process tells a thief here nothing. A holder looks for thieves at each heartbeat.
                let needs_rows = |claim: &Claim| claim.steals && claim.state() != State::Held;
                if !this.claims.all(needs_rows).is_empty() || turns.take(this.control.current()).await {
                    // If that fails, the next look finds the same.
                    let _ = this.look_after_waits(&mut turns).await;
                }
            }
            this.is_watching.set(false);
            turns.end().await;
        });
    }

    /// Looks around once, and restarts the waits that are in somebody's way.
    async fn look_after_waits(&self, turns: &mut Turns) -> Result<()> {
        let look = self.control.ask(|version| sql::look_around(version, OLDEST), &[]);
        let rows = self.make_way(look).await?;
        let count = rows.iter().find(|row| is_in_the_way(row).is_none());
        let all = count.and_then(|row| usize::try_from(row.try_get::<_, i32>(4).ok()?).ok());
        let own = self.claims.all(|claim| claim.state() == State::Waiting).len();
        turns.saw(all.unwrap_or_default().saturating_sub(own));
        if rows.iter().any(|row| is_in_the_way(row) == Some(true)) {
            let session = self.control.session().await?;
            let restart = sql::begin_anew(session.server.version, OLDEST);
            session.execute(&restart).await?;
        }
        Ok(())
    }

    /// Looks whether anybody wants to steal what is held here, at a session that holds something.
    pub async fn look_for_thieves(&self, session: &Session) -> Result<()> {
        if session.rows(&sql::any_thief(), &[]).await?.is_empty() {
            return Ok(());
        }
        let look = sql::look_around(session.server.version, OLDEST);
        let look = async { Ok(session.rows(&look, &[]).await?) };
        self.make_way(look).await.map(|_| ())
    }

    /// Lets go of what thieves wait for: the runtime ends the holds, tells of it, and releases them. Gives the rows of the look.
    async fn make_way(&self, look: impl Future<Output = Result<Vec<Row>>>) -> Result<Vec<Row>> {
        // What is granted from now on, perhaps to the thief, is not meant.
        let held = self.claims.all(|claim| claim.state() == State::Held);
        let thieves = self.claims.all(|claim| claim.steals);
        let rows = look.await?;
        let column = |row: &Row, at| row.try_get::<_, i64>(at).unwrap_or_default();
        for row in rows.iter().filter(|row| is_in_the_way(row) == Some(false)) {
            let locator = (column(row, 1), column(row, 2), row.try_get(3).unwrap_or_default());
            for member in held
                .iter()
                .filter(|claim| claim.key.locator() == locator)
                .flat_map(|claim| claim.members())
            {
                self.group.login.context.tell(Event::Stolen(member.ask.owner.clone()));
            }
            let pid = row.try_get::<_, i32>(4).ok();
            let is_it = |thief: &&Rc<Claim>| thief.session().is_some_and(|at| Some(at.id.pid) == pid);
            for member in thieves.iter().filter(is_it).flat_map(|thief| thief.members()) {
                member.ask.queued();
            }
        }
        Ok(rows)
    }

    /// A session that holds nothing, to wait for `key`: an idle one, or a new one.
    async fn take(&self, key: Key) -> Result<Rc<Session>> {
        while let Some(session) = self.pop(key) {
            if session.is_of_use() {
                return Ok(session);
            }
            session.close();
        }
        Session::open(&self.group, Purpose::Wait).await
    }

    /// The idle session that had to wait for `key` before, else the one that has been idle for the shortest time.
    fn pop(&self, key: Key) -> Option<Rc<Session>> {
        let mut idle = self.idle.borrow_mut();
        let last = idle.len().checked_sub(1)?;
        let at = idle.iter().rposition(|spare| spare.waited_for(key));
        Some(idle.remove(at.unwrap_or(last)).session)
    }

    /// Takes a session back that holds nothing and executes nothing. It is closed unless somebody needs it soon.
    pub fn give_back(&self, session: Rc<Session>, contended: Option<(Key, u8)>) {
        if self.group.is_closed.get() || self.idle.borrow().len() >= IDLING || self.is_crowded() {
            return session.close();
        }
        self.idle.borrow_mut().push(Spare {
            session,
            since: Instant::now(),
            contended,
        });
    }

    /// Closes the sessions that nobody has needed for a while. Whether there are others.
    pub fn tidy(&self) -> bool {
        let mut idle = self.idle.borrow_mut();
        idle.retain(|Spare { since, session, .. }| {
            let stays = since.elapsed() < IDLE;
            if !stays {
                session.close();
            }
            stays
        });
        !idle.is_empty()
    }

    /// Closes the idle sessions.
    pub fn close(&self) -> impl Iterator<Item = Rc<Session>> {
        self.idle.take().into_iter().map(|Spare { session, .. }| {
            session.close();
            session
        })
    }
}

/// The first column of a row of [`sql::look_around`].
fn is_in_the_way(row: &Row) -> Option<bool> {
    row.try_get(0).ok()
}

fn not_stolen(claim: &Claim, why: &str) -> Error {
    let members = claim.members();
    let name = members.first().map_or("", |thief| thief.ask.name());
    Error::new(Kind::Server, format!("lock \"{name}\" cannot be stolen: {why}"))
}
