//! How a request gets its lock behind a pooler.
//!
//! A lock with a token needs two server sessions of the pooler for a moment: one holds the lock, and one commits the token. If requests asked for the second
//! only once they had the first, locks that still lack their token would fill a crowded pool. So once the pool is slow, a request asks for both at once.
//!
//! A *seat* is the right to keep a transaction open, and the *cap* is the limit on seats: see [`crate::session::seats`].

use super::hold::{Hold, Lock, Member, Origin, State, Try};
use crate::client::connection::Rows;
use crate::mutex::key::Keys;
use crate::mutex::names::Names;
use crate::mutex::poll::until_next_look;
use crate::mutex::tokens::{Source, Tokens};
use crate::mutex::{label, sql};
use crate::options::{HoldLimit, Options};
use crate::session::pool::Pool;
use crate::session::seats::{Seat, Seats};
use crate::session::transaction::Transaction;
use ipc_mutex_backend::{AcquireError, Attempt, Grant, LockRequest, Owner};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Condition, Error, Kind, Result};
use ipc_mutex_core::time::Moment;
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::HashMap;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// An answer that takes longer probably waits for a session of the pool.
const SLOW: Duration = Duration::from_millis(250);
const SLOW_WITH_LOGIN: Duration = Duration::from_secs(2);
/// A lock and its token that take longer together mean that the pool is crowded.
const CROWDED_AFTER: Duration = Duration::from_millis(500);
const CROWDED_FOR: Duration = Duration::from_secs(60);
/// How long no seat beyond the cap is given after the pool had no session to spare.
const NO_SPARE_FOR: Duration = Duration::from_secs(2);
/// A request beyond the cap fails once it has found this many times that the pool has no session to spare.
const SPARE_CHECKS: u32 = 3;

pub struct Locks {
    pub pool: Rc<Pool>,
    limit: HoldLimit,
    seats: Rc<Seats>,
    names: Names,
    tokens: Rc<Tokens<Rc<Pool>>>,
    /// Each lock with the number of its members.
    locks: RefCell<HashMap<Keys, (Rc<Lock>, usize)>>,
    members: RefCell<HashMap<Owner, Rc<Member>>>,
    /// The transactions that have not ended.
    holds: RefCell<Vec<Rc<Hold>>>,
    on_full: Notify,
    crowded_at: Cell<Option<Instant>>,
}

impl Locks {
    pub fn new(pool: Rc<Pool>, limit: HoldLimit) -> Rc<Self> {
        Rc::new(Self {
            tokens: Tokens::new(pool.clone()),
            pool,
            limit,
            seats: Seats::new(limit),
            names: Names::default(),
            locks: RefCell::default(),
            members: RefCell::default(),
            holds: RefCell::default(),
            on_full: Notify::new(),
            crowded_at: Cell::new(None),
        })
    }

    pub fn find(&self, owner: &Owner) -> Option<Rc<Member>> {
        self.members.borrow().get(owner).cloned()
    }

    pub fn members(&self) -> Vec<Rc<Member>> {
        self.members.borrow().values().cloned().collect()
    }

    pub fn members_of(&self, hold: &Hold) -> Vec<Rc<Member>> {
        hold.owners
            .borrow()
            .iter()
            .filter_map(|owner| self.find(owner))
            .collect()
    }

    /// The transactions that have their lock.
    pub fn held(&self) -> Vec<Rc<Hold>> {
        self.holds
            .borrow()
            .iter()
            .filter(|hold| hold.is_held())
            .cloned()
            .collect()
    }

    pub fn register(&self, request: Rc<LockRequest>) -> Rc<Member> {
        if let Some(known) = self.find(&request.owner) {
            return known;
        }
        let (keys, collision) = self.names.look_up(&request.id, &self.pool.login);
        let mut locks = self.locks.borrow_mut();
        let (lock, count) = locks.entry(keys).or_insert_with(|| (Lock::new(keys), 0));
        *count += 1;
        let member = Member::new(request, lock.clone(), collision);
        self.members
            .borrow_mut()
            .insert(member.request.owner.clone(), member.clone());
        member
    }

    pub fn forget(&self, owner: &Owner) {
        let Some(member) = self.members.borrow_mut().remove(owner) else {
            return;
        };
        member.leave();
        let mut locks = self.locks.borrow_mut();
        if let Some((lock, count @ 2..)) = locks.remove(&member.lock.keys) {
            locks.insert(lock.keys, (lock, count - 1));
        }
    }

    /// Tries the lock until it is free; a try does so once. After an error, the member may still be in a transaction.
    pub async fn acquire(self: &Rc<Self>, member: &Member) -> Result<Grant, AcquireError> {
        let (mut since, mut poller) = (clock::now(), None);
        loop {
            if let Some(grant) = self.attempt(member, since).await? {
                return Ok(grant);
            }
            if member.request.attempt == Attempt::Try {
                return Err(AcquireError::Busy);
            }
            member.request.queued();
            member.explain(None);
            member.request.accepted();
            member.request.authorized();
            if poller.is_none() {
                // Only one waiter of a lock polls. A waiter that takes over need not ask at once: it can use the previous poller's last answer.
                poller = Some(member.lock.poller.lock().await);
            } else {
                until_next_look().await;
                since = clock::now();
            }
        }
    }

    /// Resolves when a try of `lock` has waited for the server for `connect_timeout`. The wait for a seat counts only while the server is silent.
    pub async fn overdue(&self, lock: &Lock) -> Error {
        let patience = self.pool.login.options.patience();
        let mut waited = Duration::ZERO;
        while waited < patience {
            sleep(patience.saturating_sub(waited)).await;
            let silence = self.pool.answered().map_or(Duration::MAX, |at| clock::now().since(at));
            waited = match lock.seated.get() {
                Some(since) => since.elapsed(),
                None => silence.min(self.seats.stalled_for()),
            };
        }
        self.pool.silence()
    }

    /// Makes one attempt to get the lock. `None` if, at some moment after `since`, the lock was taken or a waiting writer kept this reader out.
    async fn attempt(self: &Rc<Self>, member: &Member, since: Moment) -> Result<Option<Grant>> {
        let (lock, mode) = (&member.lock, member.request.mode);
        let mut last_try = self.unless_full(member, lock.last_try.lock()).await?;
        let known = last_try.filter(|last| last.sent >= since && last.mode == mode);
        if known.is_some_and(|last| !last.was_free) {
            return Ok(None);
        }
        let (sent, mut token) = (clock::now(), None);
        let hold = if let Some(readers) = lock.joinable(mode) {
            // Joins before it asks about waiting writers. Otherwise the last of the other readers could roll the transaction back meanwhile.
            member.join(&readers);
            (known.is_some() || !self.has_waiting_writer(&readers, lock).await?).then_some(readers)
        } else {
            let taken = self.take(member).await?;
            token = taken.as_ref().and_then(|(_, token)| *token);
            taken.map(|(hold, _)| hold)
        };
        let (sent, was_free) = (known.map_or(sent, |last| last.sent), hold.is_some());
        *last_try = Some(Try { sent, mode, was_free });
        drop(last_try);
        let Some(hold) = hold else {
            member.leave();
            return Ok(None);
        };
        self.complete(member, hold, token).await.map(Some)
    }

    async fn has_waiting_writer(&self, readers: &Hold, lock: &Lock) -> Result<bool> {
        let rows = readers.transaction.query(sql::has_waiting_writer(lock.keys)).await?;
        self.pool.read(&rows, 0)
    }

    /// Tries the lock in a new transaction, and draws the token if one is wanted.
    async fn take(self: &Rc<Self>, member: &Member) -> Result<Option<(Rc<Hold>, Option<u64>)>> {
        let mut spare_checks = 0;
        loop {
            // Waits for this process's own rollbacks. Otherwise the try could find the lock still taken, as if another process held it.
            let holds = member.lock.holds.borrow().clone();
            for ending in holds.iter().filter(|hold| !hold.transaction.is_open()) {
                let _ = self.through_pool(member, ending.transaction.ended()).await;
            }
            member.lock.seated.set(None);
            let seat = self
                .unless_full(member, self.seats.take(member.request.attempt))
                .await?;
            let seated = Instant::now();
            member.lock.seated.set(Some(seated));
            if seat.is_extra {
                let hold = self.through_pool(member, self.begin(member, seat)).await?;
                if hold.is_none() || self.has_spare_session(seated.elapsed()).await? {
                    return Ok(hold.map(|hold| (hold, None)));
                }
                self.seats.stay_firm(NO_SPARE_FOR);
                member.leave();
                spare_checks += 1;
                if spare_checks == SPARE_CHECKS {
                    return Err(self.pool.silence());
                }
                continue;
            }
            if member.request.fenced && self.crowded_at.get().is_some_and(|at| at.elapsed() < CROWDED_FOR) {
                return self.through_pool(member, self.take_in_crowd(member, seat)).await;
            }
            let deadline = seated + CROWDED_AFTER;
            let hold = match self.through_pool(member, self.begin(member, seat)).await? {
                Some(hold) if member.request.fenced => hold,
                other => return Ok(other.map(|hold| (hold, None))),
            };
            let token = self.tokens.order(member.lock.keys.first, hold.clone()).token();
            if let Ok(token) = timeout_at(deadline, self.through_pool(member, token)).await {
                return Ok(Some((hold, Some(token?))));
            }
            self.crowded_at.set(Some(Instant::now()));
            member.leave();
        }
    }

    /// Whether the pool still has a session for a short statement. A hold beyond the cap must not keep the pool's last session, or the holders' own queries
    /// would wait forever. `usual` is how long an answer has just taken.
    async fn has_spare_session(&self, usual: Duration) -> Result<bool> {
        let answer = timeout(CROWDED_AFTER + 3 * usual, self.pool.run(&["SELECT 1"])).await;
        Ok(answer.ok().transpose()?.is_some())
    }

    /// Begins the token's transaction together with the lock's. The token is still drawn after the grant.
    async fn take_in_crowd(self: &Rc<Self>, member: &Member, seat: Seat) -> Result<Option<(Rc<Hold>, Option<u64>)>> {
        let (pool, login) = (&self.pool, &self.pool.login);
        let second = pool.second_seat().await?;
        let tried = self.begin(member, seat);
        let name = (Options::of(&login.options).application_name.clone())
            .unwrap_or_else(|| label::plain(&login.context.identity));
        let (for_token, _) = Transaction::begin(pool, second, &name, "SELECT 1");
        let both = async {
            let Some(hold) = tried.await? else {
                return Ok(None);
            };
            let rows = for_token.commit(pool, &sql::tokens(1).concat()).await?;
            let token = read_tokens(pool, &rows, 1, &[&hold])?.pop();
            Ok(Some((hold, token)))
        };
        timeout(login.options.patience(), both)
            .await
            .map_err(|_| pool.silence())?
    }

    /// Sends the try at once. Resolves with its transaction if the lock was free.
    fn begin(self: &Rc<Self>, member: &Member, seat: Seat) -> impl Future<Output = Result<Option<Rc<Hold>>>> {
        let (request, keys, login) = (&member.request, member.lock.keys, &self.pool.login);
        let name = (Options::of(&login.options).application_name.clone())
            .or_else(|| label::noted_alone(&login.context.identity, keys.first, request))
            .unwrap_or_else(|| label::plain(&login.context.identity));
        let select = sql::try_in_transaction(request.mode, keys);
        let ticket = seat.ticket;
        let (transaction, answer) = Transaction::begin(&self.pool, seat, &name, &select);
        let hold = Rc::new(Hold {
            transaction,
            seat: ticket,
            mode: request.mode,
            origin: OnceCell::new(),
            owners: RefCell::default(),
        });
        member.join(&hold);
        self.watch(member.lock.clone(), hold.clone());
        async move {
            let rows = answer.await?;
            if !self.pool.read::<bool>(&rows, 0)? {
                return Ok(None);
            }
            let (pid, server) = (self.pool.read(&rows, 1)?, self.pool.read(&rows, 2)?);
            hold.origin.get_or_init(|| Origin { pid, server });
            if self.is_full() {
                self.on_full.notify_waiters();
            }
            Ok(Some(hold))
        }
    }

    /// Lists a transaction until it ends, and reports the loss of its holders.
    fn watch(self: &Rc<Self>, lock: Rc<Lock>, hold: Rc<Hold>) {
        self.holds.borrow_mut().push(hold.clone());
        lock.holds.borrow_mut().push(hold.clone());
        let this = self.clone();
        tokio::task::spawn_local(async move {
            let outcome = hold.transaction.ended().await;
            for list in [&this.holds, &lock.holds] {
                list.borrow_mut().retain(|other| !Rc::ptr_eq(other, &hold));
            }
            for member in this.members_of(&hold) {
                if let (State::Held { .. }, Err(why)) = (member.state(), &outcome) {
                    this.pool
                        .login
                        .context
                        .lose(&member.request, &why.message, why.cause.clone());
                }
            }
        });
    }

    /// Makes the server's grant a hold. A heartbeat shows that the lock was still held when the token was drawn.
    /// After a slow grant, a heartbeat also gives the lease a later start.
    async fn complete(&self, member: &Member, hold: Rc<Hold>, mut token: Option<u64>) -> Result<Grant> {
        // A reader that has joined other readers, and a hold beyond the cap, have no token yet.
        if member.request.fenced && token.is_none() {
            let drawn = self.tokens.order(member.lock.keys.first, hold.clone()).token();
            token = Some(self.through_pool(member, drawn).await?);
        }
        if token.is_some() || clock::now().since(hold.transaction.confirmed()) > SLOW {
            hold.transaction.confirm().await?;
        }
        if !hold.is_held() {
            let message = format!("the connection that held lock \"{}\" was lost", member.request.name());
            return Err(Error::new(Kind::Connect, message));
        }
        let leased_at = hold.transaction.confirmed();
        self.seats.granted(hold.seat);
        member.granted(hold, token);
        Ok(Grant { token, leased_at })
    }

    /// Awaits an answer that needs a session of the pool. While the answer is overdue, a timeout of the request names the pool in its `cause`.
    async fn through_pool<T>(&self, member: &Member, answer: impl Future<Output = T>) -> T {
        let mut answer = pin!(answer);
        let slow = match member.request.is_behind_login() {
            true => SLOW_WITH_LOGIN,
            false => SLOW,
        };
        if let Ok(answer) = timeout(slow, &mut answer).await {
            return answer;
        }
        member.explain(Some(self.pool.silence()));
        let answer = answer.await;
        member.explain(None);
        answer
    }

    fn is_full(&self) -> bool {
        let (holds, cap) = (self.holds.borrow(), self.limit.count());
        holds.len() >= cap && holds.iter().filter(|hold| hold.is_held()).count() >= cap
    }

    /// Awaits a `turn` that may depend on a free connection. If held locks have all connections, a try under a hard cap fails.
    /// Any other request then warns and goes on waiting.
    async fn unless_full<T>(&self, member: &Member, turn: impl Future<Output = T>) -> Result<T> {
        let mut turn = pin!(turn);
        let full = async {
            while !self.is_full() || member.lock.joinable(member.request.mode).is_some() {
                self.on_full.notified().await;
            }
        };
        tokio::select! {
            biased;
            turn = &mut turn => return Ok(turn),
            () = full => {}
        }
        let name = member.request.name();
        let message = match self.limit {
            HoldLimit::Hard(held) => format!(
                "no connection for lock \"{name}\": with pooler=transaction this process can hold {held} at a time; raise max_connections, or see postgres+table://"
            ),
            HoldLimit::Soft(held) => format!(
                "lock \"{name}\" waits for a connection: with pooler=transaction, holds beyond {held} start late; see max_connections and postgres+table://"
            ),
        };
        let error = Error::new(Kind::Server, message);
        match (member.request.attempt, self.limit) {
            (Attempt::Try, HoldLimit::Hard(_)) => return Err(error.with_condition(Condition::PoolExhausted)),
            (Attempt::Try, HoldLimit::Soft(_)) => {}
            (Attempt::Wait | Attempt::Steal, _) => member.request.queued(),
        }
        // Without a timeout, nothing else would say why the request waits.
        self.pool.login.context.warn("MAX_CONNECTIONS", error.message.clone());
        member.explain(Some(error));
        let turn = turn.await;
        member.explain(None);
        Ok(turn)
    }
}

impl Source for Rc<Pool> {
    type Holder = Rc<Hold>;

    async fn draw(&self, count: usize, holders: &[&Rc<Hold>]) -> Result<Vec<u64>> {
        let rows = self.run(&sql::tokens(count)).await?;
        read_tokens(self, &rows, count, holders)
    }
}

/// Reads `count` tokens from `rows`. Fails if another server has granted a lock of the `holders`, because the tokens would say nothing about that lock.
fn read_tokens(pool: &Pool, rows: &Rows, count: usize, holders: &[&Rc<Hold>]) -> Result<Vec<u64>> {
    let server: i64 = pool.read(rows, 2)?;
    if holders
        .iter()
        .filter_map(|hold| hold.origin.get())
        .any(|origin| origin.server != server)
    {
        let message = "the connection pooler leads to more than one PostgreSQL server";
        return Err(Error::new(Kind::Connect, message));
    }
    (0..count)
        .map(|at| pool.read(rows.get(at..=at).unwrap_or_default(), 0))
        .collect()
}
