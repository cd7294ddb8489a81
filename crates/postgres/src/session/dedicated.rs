//! A server session that belongs to one connection of this process.
//!
//! Locks belong to a session. Its end, for whatever reason, is the end of everything it held, and is told at once.

use super::group::{Group, Purpose};
use super::settings::{self, Setting};
use super::sql;
use crate::client::connect::{self, Instance, Introduction, Link, SessionId};
use crate::client::connection::{Rows, rows_of};
use crate::client::fault::{self, Fault, uncancelled};
use crate::options::Options;
use futures_util::FutureExt;
use futures_util::future::join;
use ipc_mutex_backend::Event;
use ipc_mutex_backend::net::bounded::BytesRead;
use ipc_mutex_backend::url::Address;
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::time::Moment;
use std::cell::{Cell, OnceCell, RefCell};
use std::rc::{Rc, Weak};
use std::time::Duration;
use tokio::sync::{Mutex, MutexGuard, Notify, Semaphore};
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

/// How many calls of [`Session::confirm`] send a message at a time. The others share those answers.
const CONFIRMING: usize = 2;

/// A statement that a session prepares at its first use.
pub trait Prepared {
    /// Tells the statement from all others.
    fn id(&self) -> [u8; 3];
    /// A `SELECT` without `WHERE`, whose answer is one value.
    fn select(&self) -> String;
    /// Whether a hold can begin with the answer. A second column then updates [`Session::has_synchronous_standby`].
    fn may_grant(&self) -> bool {
        false
    }
}

pub struct Session {
    pub group: Rc<Group>,
    /// `host:port`, for messages.
    pub peer: String,
    pub id: SessionId,
    pub server: Instance,
    pub purpose: Purpose,
    /// When the last message was sent that was answered: the server has the session since then, at least.
    pub heard: Cell<Moment>,
    /// As of the login, or of the last answer that could grant a lock.
    pub has_synchronous_standby: Cell<bool>,
    client: RefCell<Option<Rc<Client>>>,
    came: BytesRead,
    confirming: Semaphore,
    window: Semaphore,
    /// What a statement takes of it: all, after one was cancelled. While a catalog is locked each keeps the heartbeats waiting, and is repeated.
    share: Cell<u32>,
    /// Those that are prepared: about twenty.
    statements: RefCell<Vec<([u8; 3], Statement)>>,
    /// Keeps later statements behind one that has to be prepared first.
    preparing: Mutex<()>,
    /// Locked while a transaction block is open. Another caller's statement would become part of the block, and fail with it.
    block: Mutex<()>,
    /// When the last new name was sent.
    renamed: Cell<Option<Moment>>,
    /// What it is called in `pg_stat_activity`, and the topic of that name.
    named_for: RefCell<Option<(u64, String)>>,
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
    pub async fn open(group: &Rc<Group>, purpose: Purpose) -> Result<Rc<Self>> {
        group.check_open()?;
        connect::to_any_host(&group.login, async |address, limit| {
            Self::open_at(group, purpose, address, limit).await
        })
        .await
    }

    async fn open_at(group: &Rc<Group>, purpose: Purpose, address: &Address, limit: Duration) -> Result<Rc<Self>> {
        let ttl = group.login.terms.ttl;
        let usual = [settings::required(ttl, purpose), Self::optional(group, purpose, false)].concat();
        let if_direct = |pid| settings::statement_for(pid, &usual);
        let (link, introduction) = connect::connect(&group.login, address, limit, &if_direct).await?;
        let session = Self::start(group.clone(), purpose, link, &introduction);
        let settled = tokio::time::timeout(limit, session.settle(&introduction)).await;
        let settled = settled.unwrap_or_else(|_| Err(fault::silent(&session.peer, limit)));
        settled.inspect_err(|error| session.cut(error.clone()))?;
        Ok(session)
    }

    fn start(group: Rc<Group>, purpose: Purpose, link: Link, introduction: &Introduction) -> Rc<Self> {
        // Every withdrawn wait is cut, and the server would log the resets. A request that arrives late ends with its session.
        if purpose == Purpose::Wait {
            link.socket.spare();
        }
        let session = Rc::new(Self {
            group,
            peer: link.peer,
            id: introduction.id,
            server: introduction.server,
            purpose,
            heard: Cell::new(introduction.sent),
            has_synchronous_standby: Cell::new(introduction.has_synchronous_standby),
            client: RefCell::new(Some(Rc::new(link.client))),
            came: link.came,
            confirming: Semaphore::new(CONFIRMING),
            window: Semaphore::new(WINDOW as usize),
            share: Cell::new(1),
            statements: RefCell::default(),
            preparing: Mutex::default(),
            block: Mutex::default(),
            renamed: Cell::new(None),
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
                    Some(Err(failure)) => fault::describe(&session.group.login, &session.peer, &failure),
                    None => fault::silent(&session.peer, GOODBYE),
                });
            }
        });
        *session.pump.borrow_mut() = Some(task.abort_handle());
        session
    }

    /// Makes its settings, and sure that it is where the others are.
    async fn settle(&self, introduction: &Introduction) -> Result<()> {
        let (group, logs_lock_waits) = (&self.group, introduction.logs_lock_waits);
        // The settings of the introduction assume that the server logs no waits.
        if !introduction.is_configured || (logs_lock_waits && self.purpose == Purpose::Wait) {
            self.configure(logs_lock_waits).await?;
        }
        group.check_open()?;
        // Only now: the main session may have moved meanwhile.
        if self.purpose != Purpose::Main && group.home.get().is_some_and(|home| home != self.server) {
            let message = format!("the server at {} is not the one that keeps the other locks", self.peer);
            return Err(Error::new(Kind::Connect, message));
        }
        group.home.set(Some(self.server));
        if self.purpose == Purpose::Main {
            group.main.set(Some(self.id));
            if group.is_away.take() {
                group.login.context.tell(Event::Reconnected);
            }
        }
        group.login.was_in.set(true);
        Ok(())
    }

    /// Makes all settings in one message. If the server refuses, finds out which of the optional ones to leave out from now on.
    async fn configure(&self, logs_lock_waits: bool) -> Result<(), Fault> {
        let (ttl, refused) = (self.group.login.terms.ttl, &self.group.refused_settings);
        let set = async |some: &[Setting]| {
            let mut statement = settings::statement(some);
            statement.extend(self.id.marker.map(|marker| sql::mark(self.id.pid, marker)));
            uncancelled(async |_| self.execute(&statement).await).await
        };
        let required = settings::required(ttl, self.purpose);
        let optional = Self::optional(&self.group, self.purpose, logs_lock_waits);
        match set(&[&required[..], &optional[..]].concat()).await {
            Err(Fault::Refused(_)) => set(&required).await?,
            outcome => return outcome,
        }
        for (name, value) in optional {
            match set(&[(name, value)]).await {
                Err(Fault::Refused(_)) => refused.borrow_mut().push(name),
                outcome => outcome?,
            }
        }
        Ok(())
    }

    /// The optional settings that the server has not refused.
    fn optional(group: &Group, purpose: Purpose, logs_lock_waits: bool) -> Vec<Setting> {
        let mut optional = settings::optional(group.login.terms.ttl, purpose, logs_lock_waits);
        optional.retain(|(name, _)| !group.refused_settings.borrow().contains(name));
        optional
    }

    /// Prepares a statement ahead of its first use.
    pub async fn prepare(&self, call: impl Prepared) -> Result<(), Fault> {
        // Without a message, an exchange would prove nothing about the session.
        if self.prepared(&call).is_some() {
            return Ok(());
        }
        self.exchange(async |client| self.statement(client, &call).await.map(drop))
            .await
    }

    pub fn is_open(&self) -> bool {
        self.end.get().is_none() && self.client.borrow().is_some()
    }

    /// Whether more can be asked of it: it is open, and at the server that keeps the other locks.
    pub fn is_of_use(&self) -> bool {
        self.is_open() && self.group.home.get() == Some(self.server)
    }

    /// Resolves when the connection is closed.
    pub async fn ended(&self) {
        if self.end.get().is_none() {
            self.ended.notified().await;
        }
    }

    /// [`value`](Self::value) for statements that come in crowds, which must not hold up a heartbeat.
    pub async fn call<T: for<'a> FromSql<'a>>(
        &self,
        call: impl Prepared,
        parameters: &[Parameter<'_>],
    ) -> Result<T, Fault> {
        // It is never closed.
        let _turn = self.window.acquire_many(self.share.get()).await;
        let answer = self.value(call, parameters).await;
        let is_cancelled = matches!(answer, Err(Fault::Cancelled(_)));
        self.share.set(if is_cancelled { WINDOW } else { 1 });
        answer
    }

    /// Executes a statement with one answer, prepared at its first use. Not behind a pooler: all processes give their statements the same names, so in
    /// a session that is shared after all, a name would run another's statement, whose guard passes.
    pub async fn value<T: for<'a> FromSql<'a>>(
        &self,
        call: impl Prepared,
        parameters: &[Parameter<'_>],
    ) -> Result<T, Fault> {
        let read = |row: Row| {
            if call.may_grant() {
                self.has_synchronous_standby.set(row.try_get(1)?);
            }
            row.try_get(0)
        };
        self.exchange(async |client| {
            if self.id.marker.is_some() {
                return read(Box::pin(client.query_typed_one(&self.text(&call), parameters)).await?);
            }
            let turn = match self.preparing.try_lock() {
                Ok(turn) => turn,
                Err(_) => self.preparing.lock().await,
            };
            let Some(statement) = self.prepared(&call) else {
                return read(Box::pin(self.first_use(client, &call, parameters, turn)).await?);
            };
            drop(turn);
            let values: Vec<_> = parameters.iter().map(|(value, _)| *value).collect();
            read(client.query_one(&statement, &values).await?)
        })
        .await
    }

    /// Executes a statement from its text, in the round trip that prepares it for the next use.
    async fn first_use(
        &self,
        client: &Client,
        call: &impl Prepared,
        parameters: &[Parameter<'_>],
        turn: MutexGuard<'_, ()>,
    ) -> Result<Row, Failure> {
        let text = self.text(call);
        let prepared = self.statement(client, call).map(|_| drop(turn));
        join(prepared, client.query_typed_one(&text, parameters)).await.1
    }

    /// Updates [`has_synchronous_standby`](Self::has_synchronous_standby). The first poll sends the question.
    pub async fn ask_for_standby(&self) -> Result<(), Fault> {
        let question = format!("SELECT 1 WHERE {}", sql::HAS_SYNCHRONOUS_STANDBY);
        self.has_synchronous_standby.set(self.execute_one(&question).await? > 0);
        Ok(())
    }

    /// Executes one statement without parameters, and counts its rows. Behind a pooler, only the extended protocol can share a round trip.
    pub async fn execute_one(&self, sql: &str) -> Result<usize, Fault> {
        Ok(match self.id.marker {
            Some(_) => Box::pin(self.rows(sql, &[])).await?.len(),
            None => self.simple_rows(sql).await?.len(),
        })
    }

    /// Executes statements without parameters and ignores what they give.
    pub async fn execute(&self, sql: &str) -> Result<(), Fault> {
        self.exchange(async |client| client.batch_execute(sql).await).await
    }

    /// Executes statements without parameters, in one transaction. Behind a pooler, each call takes a round trip of its own.
    pub async fn simple_rows(&self, sql: &str) -> Result<Rows, Fault> {
        self.exchange(async |client| client.simple_query(sql).await.map(rows_of))
            .await
    }

    /// Executes a statement without preparing it, in one exchange.
    pub async fn rows(&self, sql: &str, parameters: &[Parameter<'_>]) -> Result<Vec<Row>, Fault> {
        self.exchange(async |client| client.query_typed(sql, parameters).await)
            .await
    }

    /// Executes `first` and then `sql` in one transaction. `between` gets the rows of `first` before `sql` leaves. The caller must await the end.
    ///
    /// No row lock of `sql` waits for a further message: the commit is in the same message, and a failure frees the locks before the rollback.
    pub async fn commit_after(&self, first: &str, between: &dyn Fn(&Rows), sql: &str) -> Result<Rows, Fault> {
        let _block = self.block.lock().await;
        let send = async |sql: &str| {
            self.exchange_now(async |client| client.simple_query(sql).await.map(rows_of))
                .await
        };
        let transaction = async {
            between(&send(&format!("BEGIN; {first}")).await?);
            send(&format!("{sql}; COMMIT")).await
        };
        let outcome = transaction.await;
        if outcome.is_err()
            && self.is_open()
            && let Err(fault) = uncancelled(async |_| send("ROLLBACK").await).await
        {
            self.cut(fault.into());
        }
        outcome
    }

    async fn exchange<T>(&self, work: impl AsyncFnOnce(&Client) -> Result<T, Failure>) -> Result<T, Fault> {
        if self.block.try_lock().is_err() {
            drop(self.block.lock().await);
        }
        self.exchange_now(work).await
    }

    async fn exchange_now<T>(&self, work: impl AsyncFnOnce(&Client) -> Result<T, Failure>) -> Result<T, Fault> {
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
            Err(failure) => Err(fault::fault_of(&self.group.login, &self.peer, &failure)),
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
        match self.execute_one(&question.unwrap_or_default()).await {
            Ok(_) | Err(Fault::Cancelled(_) | Fault::Refused(_)) => Ok(()),
            Err(gone) => Err(gone),
        }
    }

    /// Resolves when the server has answered a message that left after this call.
    pub async fn confirm(&self) -> Result<(), Fault> {
        let called = clock::now();
        // One commit wakes many callers. A message that leaves after all of them have called serves them all.
        yield_now().await;
        let _turn = self.confirming.acquire().await;
        match self.is_open() && self.heard.get() > called {
            true => Ok(()),
            false => self.ping().await,
        }
    }

    /// Asks for a sign of life, on this very connection, because the server gives up a connection and not a process. Resolves
    /// when there is an answer, or the session is over: if it stays silent, it is ended on this side when its lease is over.
    pub async fn beat(&self) {
        let lease_over = async {
            loop {
                let left = self.group.login.terms.valid_until(self.heard.get()).since(clock::now());
                if left.is_zero() {
                    return;
                }
                sleep(left.min(CLOCK)).await;
            }
        };
        tokio::select! {
            biased;
            _ = self.ping() => {}
            () = lease_over => self.cut(fault::silent(&self.peer, self.group.login.terms.ttl)),
        }
    }

    /// Sends the name that the session is to have in `pg_stat_activity` because of `topic`, if that is another one, ahead
    /// of whatever is sent next, and waits for nothing. A name that the user has chosen stays.
    pub fn rename(&self, topic: u64, name: String) {
        let is_same = |(_, named): &(u64, String)| *named == name;
        if Options::of(&self.group.login.options).application_name.is_some()
            || self.named_for.borrow().as_ref().is_some_and(is_same)
        {
            return;
        }
        // The first poll hands the statement over; its answer is of no interest.
        let _ = self.rows(sql::RENAME, &[(&name, Type::TEXT)]).now_or_never();
        self.named_for.replace(Some((topic, name)));
        self.renamed.set(Some(clock::now()));
    }

    /// The name of the last [`rename`](Self::rename).
    pub fn name(&self) -> Option<String> {
        self.named_for.borrow().as_ref().map(|(_, name)| name.clone())
    }

    /// Whether the server may not have the last name yet.
    pub fn is_renaming(&self) -> bool {
        self.renamed.get().is_some_and(|sent| self.heard.get() <= sent)
    }

    /// Whether its name is about `topic`.
    pub fn is_named_for(&self, topic: u64) -> bool {
        self.named_for
            .borrow()
            .as_ref()
            .is_some_and(|(about, _)| *about == topic)
    }

    /// Says good-bye to the server once everything sent so far is answered.
    pub fn close(&self) {
        self.statements.take();
        self.group.main.update(|main| main.filter(|id| *id != self.id));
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
        let group = &self.group;
        let leads = group.home.get() == Some(self.server)
            && group
                .main
                .get()
                .map_or(self.purpose == Purpose::Service, |main| main == self.id);
        if is_cut {
            group.left_behind.borrow_mut().push(self.id);
        }
        self.close();
        self.ended.notify_waiters();
        if let Some(tell) = group.on_end.get() {
            tell(self.id, &why);
        }
        if is_cut && is_in_use && leads {
            // Whoever connects next finds out which server there is now.
            group.home.set(None);
            if self.purpose == Purpose::Main && !group.is_away.replace(true) {
                group.login.context.tell(Event::Disconnected);
            }
        }
    }

    /// The comment is for a Pgpool-II that was not recognized, which might ask a replica.
    fn text(&self, call: &impl Prepared) -> String {
        let mut columns = call.select();
        if call.may_grant() {
            columns = format!("{columns}, {}", sql::HAS_SYNCHRONOUS_STANDBY);
        }
        format!("/*NO LOAD BALANCE*/{columns}{}", sql::guard(self.id.marker))
    }

    fn prepared(&self, call: &impl Prepared) -> Option<Statement> {
        let statements = self.statements.borrow();
        statements
            .iter()
            .find(|(id, _)| *id == call.id())
            .map(|(_, statement)| statement.clone())
    }

    async fn statement(&self, client: &Client, call: &impl Prepared) -> Result<Statement, Failure> {
        if let Some(statement) = self.prepared(call) {
            return Ok(statement);
        }
        // In a box of its own, so that those who find it prepared carry no room for this.
        let statement = Box::pin(client.prepare(&self.text(call))).await?;
        self.statements.borrow_mut().push((call.id(), statement.clone()));
        Ok(statement)
    }
}
