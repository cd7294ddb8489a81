//! Two sessions that hold nothing: the control session looks after the others, so that
//! no sign of life and no question waits behind work; the one for fencing tokens does the work that may take long, so that none of the others does.
//!
//! If the session for tokens goes silent and no new one can be opened, a request that had to wait stays pending, with the lock taken, until its
//! `timeout`.

use super::dedicated::{Parameter, Session};
use super::group::{Group, Purpose};
use super::sql;
use super::standing::Standing;
use crate::client::connect::SessionId;
use crate::client::fault::{self, Fault, uncancelled};
use crate::options::Options;
use ipc_mutex_backend::SingleFlight;
use ipc_mutex_core::error::{Error, Kind, Result};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::{Rc, Weak};
use std::time::Duration;
use tokio::sync::RwLock;
use tokio::time::{Instant, sleep, timeout};
use tokio_postgres::Row;
use tokio_postgres::types::Type;

/// The main session and these two. Under a lower `max_connections`, these two are one.
pub const STANDING: usize = 3;
/// How long the server gets to end one of our former sessions before somebody hears of it.
const END: Duration = Duration::from_secs(1);
/// How long a pooler gets to reset a session whose connection was cut.
const RESET: Duration = Duration::from_millis(200);
/// How often a token is asked for again when the session was cut meanwhile, perhaps unnoticed.
const RETRIES: u32 = 2;

/// A statement that may take long.
struct Patient {
    session: Rc<Session>,
    since: Instant,
    /// Since when it has been seen not to be worked on, although there is no answer.
    idle_since: Cell<Option<Instant>>,
}

pub struct Control {
    group: Rc<Group>,
    main: Rc<Standing>,
    standing: Rc<Standing>,
    pub tokens: Rc<Standing>,
    patients: RefCell<Vec<Weak<Patient>>>,
    ending: SingleFlight<Result<()>>,
    /// A transaction of several messages is the writer: a token that was drawn within it would be answered before its commit.
    commits: RwLock<()>,
}

impl Control {
    pub fn new(group: &Rc<Group>, main: &Rc<Standing>) -> Self {
        let standing = Standing::new(group, Purpose::Service, |_| {});
        let tokens = match Options::of(&group.login.options).connection_limit() {
            Some(..STANDING) => standing.clone(),
            Some(_) | None => Standing::new(group, Purpose::Service, |_| {}),
        };
        Self {
            group: group.clone(),
            main: main.clone(),
            standing,
            tokens,
            patients: RefCell::default(),
            ending: SingleFlight::default(),
            commits: RwLock::default(),
        }
    }

    /// The control session, opened if it is not there.
    pub async fn session(&self) -> Result<Rc<Session>> {
        self.standing.session().await
    }

    /// The control session if it is there.
    pub fn current(&self) -> Option<Rc<Session>> {
        self.standing.current()
    }

    /// See [`Standing::close`].
    pub fn close(&self) -> impl Iterator<Item = Rc<Session>> {
        [self.standing.close(), self.tokens.close()].into_iter().flatten()
    }

    /// Executes a statement, which depends on the server's version. Ends before whoever waits for `connect_timeout` gives up, and then cuts the session.
    /// Where there is no room for a control session, that for tokens stands in.
    pub async fn ask(&self, sql: impl Fn(i32) -> String, parameters: &[Parameter<'_>]) -> Result<Vec<Row>> {
        self.ask_or(&self.tokens, sql, parameters).await
    }

    async fn ask_or(
        &self,
        first: &Standing,
        sql: impl Fn(i32) -> String,
        parameters: &[Parameter<'_>],
    ) -> Result<Vec<Row>> {
        let limit = self.group.login.options.patience();
        loop {
            let reused = self.standing.current().is_some();
            let session = self
                .standing
                .session_or(|| first.current().or_else(|| self.tokens.current()))
                .await?;
            let is_own = self.standing.owns(&session);
            let text = sql(session.server.version);
            match timeout(limit, uncancelled(async |_| session.rows(&text, parameters).await)).await {
                Ok(Ok(rows)) => return Ok(rows),
                // It was cut unnoticed: a new one tells whether the server is there.
                Ok(Err(Fault::Gone(_))) if reused => {}
                Ok(Err(fault)) => return Err(fault.into()),
                Err(_) => {
                    let error = fault::silent(&session.peer, limit);
                    if is_own {
                        session.cut(error.clone());
                    }
                    return Err(error);
                }
            }
        }
    }

    /// Makes sure that none of our former sessions lives on at the server, where it would keep what it held, or be granted
    /// what it waits for. A cut connection may be one that only we gave up, or that only we see as cut.
    ///
    /// # Errors
    /// The server has not confirmed it for all.
    pub async fn end_left_behind(self: &Rc<Self>) -> Result<()> {
        if self.group.left_behind.borrow().is_empty() {
            return Ok(());
        }
        // A cut leaves every request of its session with the same wish.
        let this = self.clone();
        let ending = async move {
            let was_open = this.standing.current().is_some();
            this.end_all().await?;
            // After a restart, every process that only holds would keep one more connection.
            if !was_open && this.patients.borrow().iter().all(|patient| patient.strong_count() == 0) {
                this.standing.close();
            }
            Ok(())
        };
        self.ending.join(ending).await
    }

    /// Ends only when the list is empty, so it also serves whoever has added to the list meanwhile.
    async fn end_all(&self) -> Result<()> {
        let deadline = Instant::now() + END;
        let mut first_seen = HashMap::new();
        loop {
            let former = self.group.left_behind.borrow().clone();
            if former.is_empty() {
                return Ok(());
            }
            let mut just_cut = Vec::from_iter(former.iter().filter_map(|id| id.marker));
            just_cut.retain(|marker| first_seen.entry(*marker).or_insert_with(Instant::now).elapsed() < RESET);
            let left = self
                .among(&sql::terminate(self.group.login.is_shared.get(), &just_cut), &former)
                .await?;
            let over = |id: &SessionId| former.contains(id) && !left.contains(id);
            self.group.left_behind.borrow_mut().retain(|id| !over(id));
            if left.is_empty() {
                continue;
            }
            if Instant::now() > deadline {
                let message = "PostgreSQL has not yet ended a former session of this process";
                return Err(Error::new(Kind::Connect, message));
            }
            sleep(Duration::from_millis(5)).await;
        }
    }

    /// Which of these sessions a statement gives, by their places from 1 on. Behind a pooler, two of them can have the same process id.
    /// Locks are out of reach until this is answered, and it is asked seldom, so the main session stands in first: it is known to answer.
    async fn among(&self, sql: &str, sessions: &[SessionId]) -> Result<Vec<SessionId>> {
        let pids: Vec<i32> = sessions.iter().map(|id| id.pid).collect();
        let started: Vec<i64> = sessions.iter().map(|id| id.started).collect();
        let servers: Vec<i64> = sessions.iter().map(|id| id.server).collect();
        let markers: Vec<Option<i32>> = sessions.iter().map(|id| id.marker).collect();
        let parameters: [Parameter<'_>; 4] = [
            (&pids, Type::INT4_ARRAY),
            (&started, Type::INT8_ARRAY),
            (&servers, Type::INT8_ARRAY),
            (&markers, Type::INT4_ARRAY),
        ];
        let rows = self.ask_or(&self.main, |_| sql.to_owned(), &parameters).await?;
        let places = rows.iter().filter_map(|row| row.try_get::<_, i64>(0).ok());
        let at = |place| sessions.get(usize::try_from(place).ok()?.checked_sub(1)?).copied();
        Ok(places.filter_map(at).collect())
    }

    /// Executes something at `session` that may take as long as it likes, as long as the server works on it: [`Control::look`] sees to that.
    pub async fn patiently<T>(&self, session: &Rc<Session>, work: impl Future<Output = T>) -> T {
        let patient = Rc::new(Patient {
            session: session.clone(),
            since: Instant::now(),
            idle_since: Cell::new(None),
        });
        self.patients.borrow_mut().retain(|patient| patient.strong_count() > 0);
        self.patients.borrow_mut().push(Rc::downgrade(&patient));
        work.await
    }

    /// Looks at the server whether it still works on what takes long. A session whose question or answer got lost on the way is cut: whoever
    /// waits for it has to ask again, and the server must not keep a lock for nobody.
    pub async fn look(&self) -> Result<()> {
        let patience = self.group.login.terms.renew_every / 2;
        let patients = self.patients.borrow().clone();
        let long = patients.iter().filter_map(Weak::upgrade);
        let long = long.filter(|patient| patient.session.is_open() && patient.since.elapsed() > patience);
        let ids: Vec<SessionId> = long.map(|patient| patient.session.id).collect();
        if ids.is_empty() {
            return Ok(());
        }
        let begun = Instant::now();
        let at_work = self.among(&sql::at_work(), &ids).await?;
        // Those that have been answered meanwhile are gone.
        for patient in patients.iter().filter_map(Weak::upgrade) {
            let (session, idle_since) = (&patient.session, &patient.idle_since);
            if at_work.contains(&session.id) || !ids.contains(&session.id) {
                idle_since.set(None);
            } else if idle_since.get().is_none() {
                idle_since.set(Some(Instant::now()));
            } else if idle_since.get().is_some_and(|since| since + patience < begun) {
                let message = format!("a waiting connection to {} has died", session.peer);
                session.cut(Error::new(Kind::Connect, message));
            }
        }
        Ok(())
    }

    /// Executes `work`, which commits, on a session that holds nothing: while a commit waits for a standby, the server does not notice that a client has died.
    /// Only where no further connection can be had, the control session stands in, or else that of a `holder`: who was granted the lock must
    /// not need another one to use it.
    pub async fn commit<T>(
        &self,
        work: impl AsyncFn(&Session) -> Result<T, Fault>,
        holder: impl Fn() -> Option<Rc<Session>>,
    ) -> Result<T> {
        let _turn = self.commits.read().await;
        self.commit_now(work, holder).await
    }

    /// As [`Control::commit`], for `work` that keeps a transaction open between its messages.
    pub async fn commit_alone<T>(&self, work: impl AsyncFn(&Session) -> Result<T, Fault>) -> Result<T> {
        let _turn = self.commits.write().await;
        self.commit_now(work, || None).await
    }

    /// Resolves when the commits under way have ended.
    pub async fn await_commits(&self) {
        drop(self.commits.write().await);
    }

    async fn commit_now<T>(
        &self,
        work: impl AsyncFn(&Session) -> Result<T, Fault>,
        holder: impl Fn() -> Option<Rc<Session>>,
    ) -> Result<T> {
        let mut failures = 0;
        loop {
            let session = self
                .tokens
                .session_or(|| self.standing.current().or_else(&holder))
                .await?;
            let all = uncancelled(async |_| work(&session).await);
            match self.patiently(&session, all).await {
                Ok(outcome) => return Ok(outcome),
                Err(Fault::Gone(_)) if failures < RETRIES && holder().is_some() => failures += 1,
                Err(fault) => return Err(fault.into()),
            }
        }
    }
}
