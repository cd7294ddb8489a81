//! A session: one connection and what it is asked.
//!
//! Locks belong to a session. Its end, for whatever reason, is the end of everything it held, and is told at once.

use super::connect::{self, Introduction, Link};
use super::key::{Key, Shape};
use super::login::{self, Fault, Instance, Login, Purpose, SessionId, uncancelled};
use super::request::until;
use super::sql::{self, Call, Verb};
use crate::backend::Event;
use crate::backend::net::bounded::BytesRead;
use crate::clock;
use crate::core::mode::Mode;
use crate::core::time::Moment;
use crate::error::{Error, Kind, Result};
use crate::url::Address;
use futures_util::future::{join_all, try_join_all};
use std::cell::{Cell, OnceCell, RefCell};
use std::future::poll_fn;
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::task::Poll;
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};
use tokio::task::{AbortHandle, yield_now};
use tokio::time::sleep;
use tokio_postgres::types::{FromSql, ToSql, Type};
use tokio_postgres::{Client, Error as Failure, Row, Statement};

/// A parameter of a statement, and its type.
pub type Parameter<'a> = (&'a (dyn ToSql + Sync), Type);

/// How many statements about locks are on their way at a time: a heartbeat has to wait for so many, at most.
const WINDOW: u32 = 64;
/// Timers do not count the time a machine is suspended; the clock of leases does, and is looked at this often.
const CLOCK: Duration = Duration::from_secs(1);

/// How long the server gets to answer what is still open when a session is closed. One that is silent, or busy with a commit that waits for a
/// standby, would keep the connection for ever.
const GOODBYE: Duration = Duration::from_millis(500);

/// Who only takes a lock and gives it back does not pay for what makes longer holds safe.
const SOON: Duration = Duration::from_millis(50);

pub struct Session {
    pub login: Rc<Login>,
    /// `host:port`, for messages.
    pub peer: String,
    pub id: SessionId,
    pub server: Instance,
    pub purpose: Purpose,
    /// When the last message was sent that was answered: the server has the session since then, at least.
    pub heard: Cell<Moment>,
    /// Which lock it had to wait for, and how often more that may be taken for granted.
    pub contended: Cell<Option<(Key, u8)>>,
    client: RefCell<Option<Rc<Client>>>,
    came: BytesRead,
    /// Further tries wait here. In line for the window, thousands would take their locks before one is given back, and fill the server's table.
    pub tries: Semaphore,
    window: Semaphore,
    /// What a statement takes of it: all, after one was cancelled. While a catalog is locked each keeps the heartbeats waiting, and is repeated.
    share: Cell<u32>,
    /// Those that are prepared: about a dozen.
    statements: RefCell<Vec<(Call, Statement)>>,
    /// What it is called in `pg_stat_activity`, and because of which lock.
    named_for: RefCell<Option<(Key, String)>>,
    /// Why it is over. [`Kind::Closed`] if that was in good order.
    end: OnceCell<Error>,
    ended: Notify,
    pump: RefCell<Option<AbortHandle>>,
    closing: Rc<Notify>,
}

impl Drop for Session {
    fn drop(&mut self) {
        self.closing.notify_one(); // Else the connection would stay for an answer that never comes.
    }
}

impl Session {
    /// Opens a session at the first host that lets us in, ready for what it is for.
    pub async fn open(login: &Rc<Login>, purpose: Purpose) -> Result<Rc<Self>> {
        connect::to_any_host(login, async |address, limit| {
            Self::open_at(login, purpose, address, limit).await
        })
        .await
    }

    async fn open_at(login: &Rc<Login>, purpose: Purpose, address: &Address, limit: Duration) -> Result<Rc<Self>> {
        let (link, introduction) = connect::connect(login, address, limit).await?;
        let session = Self::start(login.clone(), purpose, link, &introduction);
        let settled = tokio::time::timeout(limit, session.settle()).await;
        let settled = settled.unwrap_or_else(|_| Err(login::silent(&session.peer, limit)));
        settled.inspect_err(|error| session.cut(error.clone()))?;
        if purpose == Purpose::Main {
            tokio::task::spawn_local(session.clone().prepare());
        }
        Ok(session)
    }

    fn start(login: Rc<Login>, purpose: Purpose, link: Link, introduction: &Introduction) -> Rc<Self> {
        let session = Rc::new(Self {
            login,
            peer: link.peer,
            id: introduction.id,
            server: introduction.server,
            purpose,
            heard: Cell::new(introduction.sent),
            contended: Cell::new(None),
            client: RefCell::new(Some(Rc::new(link.client))),
            came: link.came,
            tries: Semaphore::new(WINDOW as usize),
            window: Semaphore::new(WINDOW as usize),
            share: Cell::new(1),
            statements: RefCell::default(),
            named_for: RefCell::default(),
            end: OnceCell::new(),
            ended: Notify::new(),
            pump: RefCell::default(),
            closing: Rc::default(),
        });
        let weak: Weak<Self> = Rc::downgrade(&session);
        let (pump, closing) = (link.pump, session.closing.clone());
        let task = tokio::task::spawn_local(async move {
            let overdue = async {
                closing.notified().await;
                sleep(GOODBYE).await;
            };
            let outcome = tokio::select! {
                biased;
                outcome = pump => Some(outcome),
                () = overdue => None,
            };
            // The server's last words are the answer to a statement, if one was under way: who waits for it hears them first.
            yield_now().await;
            if let Some(session) = weak.upgrade() {
                session.finish(match outcome {
                    Some(Ok(())) => Error::new(Kind::Closed, format!("the connection to {} was closed", session.peer)),
                    Some(Err(failure)) => login::describe(&session.login, &session.peer, &failure),
                    None => login::silent(&session.peer, GOODBYE),
                });
            }
        });
        *session.pump.borrow_mut() = Some(task.abort_handle());
        session
    }

    /// Makes its settings, and sure that it is where the others are.
    async fn settle(&self) -> Result<()> {
        let login = &self.login;
        let mut settings = sql::settings(login.terms.ttl, self.purpose);
        settings.extend(self.id.marker.map(|marker| sql::mark(self.id.pid, marker)));
        uncancelled(async |_| self.execute(&settings).await).await?;
        if login.is_closed.get() {
            return Err(Error::new(Kind::Closed, "the server's last mutex was closed"));
        }
        // Only now: the main session may have moved meanwhile.
        if self.purpose != Purpose::Main && login.home.get().is_some_and(|home| home != self.server) {
            let message = format!("the server at {} is not the one that keeps the other locks", self.peer);
            return Err(Error::new(Kind::Connect, message));
        }
        login.home.set(Some(self.server));
        if self.purpose == Purpose::Main {
            login.main.set(Some(self.id));
            if login.is_away.take() {
                login.context.tell(Event::Reconnected);
            }
        }
        login.was_in.set(true);
        Ok(())
    }

    /// Has the server read its catalogs for all that is asked of a session that holds locks: whoever has one locked later, be it VACUUM FULL, would
    /// keep the signs of life waiting behind that. What fails here is done at its first use.
    async fn prepare(self: Rc<Self>) {
        sleep(SOON).await;
        let session = &self;
        let one = |call: Call| session.exchange(async move |client| session.statement(client, call).await);
        let look = sql::look_around(self.server.version, 0);
        let _ = tokio::join!(join_all(Call::all().map(one)), self.rows(&look, &[]));
    }

    pub fn is_open(&self) -> bool {
        self.end.get().is_none() && self.client.borrow().is_some()
    }

    /// Whether more can be asked of it: it is open, and at the server that keeps the other locks.
    pub fn is_of_use(&self) -> bool {
        self.is_open() && self.login.home.get() == Some(self.server)
    }

    /// Resolves when the connection is closed.
    pub async fn ended(&self) {
        until(&self.ended, || self.end.get()).await;
    }

    /// Executes a statement about the lock `key`, prepared at its first use. `pid` is for those that are about a session as well.
    pub async fn call(&self, verb: Verb, mode: Mode, key: Key, pid: Option<i32>) -> Result<bool, Fault> {
        let shape = key.shape();
        // It is never closed.
        let _turn = self.window.acquire_many(self.share.get()).await;
        let mut parameters: Vec<Parameter<'_>> = match &key {
            Key::Big(n) => vec![(n, Type::INT8)],
            Key::Pair(a, b) => vec![(a, Type::INT4), (b, Type::INT4)],
        };
        parameters.extend(pid.as_ref().map(|pid| -> Parameter<'_> { (pid, Type::INT4) }));
        let answer = self.value(Call { verb, mode, shape }, &parameters).await;
        let is_cancelled = matches!(answer, Err(Fault::Cancelled(_)));
        self.share.set(if is_cancelled { WINDOW } else { 1 });
        answer
    }

    /// Draws `count` fencing tokens, each larger than all before. The last is a commit, which takes as long as the server's disk and its synchronous standbys,
    /// and stands for the others.
    pub async fn tokens(&self, count: usize) -> Result<Vec<u64>, Fault> {
        let draw = async |verb| {
            let (mode, shape) = (Mode::Exclusive, Shape::Big);
            self.value(Call { verb, mode, shape }, &[])
                .await
                .map(i64::cast_unsigned)
        };
        let mut tokens = Vec::new();
        // The first alone, which may have to prepare the statement.
        for some in [1..count.min(2), 2..count] {
            tokens.extend(try_join_all(some.map(|_| draw(Verb::Number))).await?);
        }
        tokens.push(draw(Verb::Token).await?);
        tokens.sort_unstable();
        Ok(tokens)
    }

    /// Executes a statement with one answer, prepared at its first use. Not behind a pooler: all processes give their statements the same names, so in
    /// a session that is shared after all, a name would run another's statement, whose guard passes.
    async fn value<T: for<'a> FromSql<'a>>(&self, call: Call, parameters: &[Parameter<'_>]) -> Result<T, Fault> {
        self.exchange(async |client| {
            if self.id.marker.is_some() {
                return client
                    .query_typed_one(&call.sql(self.id.marker), parameters)
                    .await?
                    .try_get(0);
            }
            let statement = self.statement(client, call).await?;
            let values: Vec<_> = parameters.iter().map(|(value, _)| *value).collect();
            client.query_one(&statement, &values).await?.try_get(0)
        })
        .await
    }

    /// Executes statements without parameters and ignores what they give.
    pub async fn execute(&self, sql: &str) -> Result<(), Fault> {
        self.exchange(async |client| client.batch_execute(sql).await).await
    }

    /// Executes a statement without preparing it, in one exchange.
    pub async fn rows(&self, sql: &str, parameters: &[Parameter<'_>]) -> Result<Vec<Row>, Fault> {
        self.exchange(async |client| client.query_typed(sql, parameters).await)
            .await
    }

    async fn exchange<T>(&self, work: impl AsyncFnOnce(&Client) -> Result<T, Failure>) -> Result<T, Fault> {
        let sent = clock::now();
        let client = self.client.borrow().clone();
        let client = client.ok_or_else(|| Fault::Gone(self.lost()))?;
        let outcome = match work(&client).await {
            Ok(value) => Ok(value),
            // The driver tells those who wait only that it is over; why, the connection's own end knows.
            Err(failure) if failure.is_closed() || self.end.get().is_some() => {
                self.ended().await;
                Err(Fault::Gone(self.lost()))
            }
            Err(failure) => Err(login::fault_of(&self.login, &self.peer, &failure)),
        };
        if let Err(Fault::Gone(why)) = &outcome {
            self.finish(why.clone());
        }
        if !matches!(outcome, Err(Fault::Gone(_))) {
            self.heard.set(self.heard.get().max(sent));
            self.came.answered();
        }
        outcome
    }

    /// The smallest question there is; any answer of this session is good news.
    pub async fn ping(&self) -> Result<(), Fault> {
        let question = self.id.marker.map(|_| format!("SELECT{}", sql::guard(self.id.marker)));
        match self.execute(&question.unwrap_or_default()).await {
            Ok(()) | Err(Fault::Cancelled(_) | Fault::Refused(_)) => Ok(()),
            gone => gone,
        }
    }

    /// Asks for a sign of life, on this very connection, because the server gives up a connection and not a process. Resolves
    /// when there is an answer, or the session is over: if it stays silent, it is ended on this side when its lease is over.
    pub async fn beat(&self) {
        let lease_over = async {
            loop {
                let left = self.login.terms.valid_until(self.heard.get()).since(clock::now());
                if left.is_zero() {
                    return;
                }
                sleep(left.min(CLOCK)).await;
            }
        };
        tokio::select! {
            biased;
            _ = self.ping() => {}
            () = lease_over => self.cut(login::silent(&self.peer, self.login.terms.ttl)),
        }
    }

    /// Sends the name that the session is to have in `pg_stat_activity` because of `key`, if that is another one, ahead
    /// of whatever is sent next, and waits for nothing. A name that the user has chosen stays.
    pub async fn rename(&self, key: Key, name: String) {
        let is_same = |(_, named): &(Key, String)| *named == name;
        if self.login.options.application_name.is_some() || self.named_for.borrow().as_ref().is_some_and(is_same) {
            return;
        }
        self.named_for.replace(Some((key, name.clone())));
        let parameters: [Parameter<'_>; 1] = [(&name, Type::TEXT)];
        let mut change = pin!(self.rows(sql::RENAME, &parameters));
        // The first poll hands the statement over; its answer is of no interest.
        poll_fn(|cx| Poll::Ready(change.as_mut().poll(cx).is_ready())).await;
    }

    /// Whether its name is about the lock `key`.
    pub fn is_named_for(&self, key: Key) -> bool {
        self.named_for.borrow().as_ref().is_some_and(|(about, _)| *about == key)
    }

    /// Says good-bye to the server once everything sent so far is answered.
    pub fn close(&self) {
        self.statements.take();
        self.login.main.update(|main| main.filter(|id| *id != self.id));
        self.client.borrow_mut().take();
        self.closing.notify_one();
    }

    /// Ends the connection on this side at once, whatever the server does; it may notice late. One that is over already leaves in good order: a pooler
    /// ends the server's session of a client that leaves in the middle of an answer.
    pub fn cut(&self, why: Error) {
        if let Some(pump) = self.pump.take().filter(|_| self.end.get().is_none()) {
            pump.abort();
        }
        self.finish(why);
    }

    /// The error of whatever a session was needed for that is no longer there.
    pub fn lost(&self) -> Error {
        match self.end.get() {
            Some(error) if error.kind == Kind::Connect => error.clone(),
            // Whoever asked to be let in again may try once more.
            Some(error) => {
                Error::new(Kind::Connect, error.message.clone()).because(error.cause.as_deref().unwrap_or(""))
            }
            None => Error::new(Kind::Connect, format!("the connection to {} was closed", self.peer)),
        }
    }

    fn finish(&self, why: Error) {
        let (is_cut, is_in_use) = (why.kind != Kind::Closed, self.client.borrow().is_some());
        if self.end.set(why.clone()).is_err() {
            return;
        }
        let login = &self.login;
        let leads = login.home.get() == Some(self.server)
            && login
                .main
                .get()
                .map_or(self.purpose == Purpose::Service, |main| main == self.id);
        if is_cut {
            login.left_behind.borrow_mut().push(self.id);
        }
        self.close();
        self.ended.notify_waiters();
        if let Some(tell) = login.on_end.get() {
            tell(self.id, &why);
        }
        if is_cut && is_in_use && leads {
            // Whoever connects next finds out which server there is now.
            login.home.set(None);
            if self.purpose == Purpose::Main && !login.is_away.replace(true) {
                login.context.tell(Event::Disconnected);
            }
        }
    }

    async fn statement(&self, client: &Client, call: Call) -> Result<Statement, Failure> {
        let known = self.statements.borrow().iter().find(|known| known.0 == call).cloned();
        if let Some((_, statement)) = known {
            return Ok(statement);
        }
        // In a box of its own, so that those who find it prepared carry no room for this.
        let statement = Box::pin(client.prepare(&call.sql(self.id.marker))).await?;
        self.statements.borrow_mut().push((call, statement.clone()));
        Ok(statement)
    }
}
