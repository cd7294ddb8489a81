//! Transaction-level advisory locks, for a pooler in transaction mode. The keys are those of [`super::direct`], so both kinds exclude each other.
//!
//! A hold is an open transaction, and a release is its rollback. So no lock and no setting stays in the pool's sessions.
//! Waiters poll: a wait in the server's queue would occupy a session of the pool and keep a snapshot.
//!
//! If the network loses a grant or a release, the lock stays taken, also for this process, until the server ends the idle transaction.
//! That takes `ttl` plus a second.

mod hold;
mod locks;

use self::hold::{Hold, State};
use self::locks::Locks;
use super::query::{LockRow, LockTable, Wanted};
use super::sql;
use crate::client::login::Login;
use crate::mark::Marks;
use crate::options::{HoldLimit, Options};
use crate::session::pool::Pool;
use async_trait::async_trait;
use futures_util::future::join_all;
use ipc_mutex_backend::{
    AcquireError, Attempt, Backend, BackendTerms, Extent, Grant, LockRequest, MarkStorage, Owner, RecordStorage,
    Released, Snapshot, Snapshots,
};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind, Result};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// For this long, an answer of the server counts as proof that it is reachable.
const FRESH: Duration = Duration::from_millis(500);
/// How long `close` waits for the connections to close.
const GOODBYE: Duration = Duration::from_millis(500);

pub async fn connect(login: Login, limit: HoldLimit) -> Result<Rc<dyn Backend>> {
    let pool = Pool::open(login).await?;
    Ok(Rc::new(Pooled {
        marks: Marks::new(pool.clone()),
        locks: Locks::new(pool, limit),
    }))
}

struct Pooled {
    locks: Rc<Locks>,
    marks: Marks<Rc<Pool>>,
}

impl Pooled {
    /// Bounds `work` by `connect_timeout`.
    async fn in_time<T>(&self, work: impl Future<Output = T>) -> Result<T> {
        let pool = &self.locks.pool;
        timeout(pool.login.options.patience(), work)
            .await
            .map_err(|_| pool.silence())
    }

    async fn snapshots(&self, wanted: Wanted) -> Result<Snapshots> {
        let pool = &self.locks.pool;
        let rows = pool.run(&[sql::who(pool.version(), wanted.only_key())]).await?;
        let rows = rows.iter().map(|row| LockRow::read(|at| row.try_get(at).ok()?));
        let own = self.locks.members().iter().flat_map(|member| member.shown()).collect();
        Ok(LockTable::new(rows.collect(), own, &pool.login.context.identity).snapshots(wanted))
    }
}

#[async_trait(?Send)]
impl Backend for Pooled {
    fn terms(&self) -> BackendTerms {
        BackendTerms {
            bounds_tries: true,
            ..BackendTerms::new(self.locks.pool.login.terms)
        }
    }

    fn answered_recently(&self) -> bool {
        self.locks
            .pool
            .answered()
            .is_some_and(|at| clock::now().since(at) < FRESH)
    }

    async fn ping(&self) -> Result<()> {
        match self.locks.held().first() {
            // A hold's transaction already has a server session, so it can answer even when the pool is full.
            Some(hold) => self.in_time(hold.transaction.confirm()).await?,
            None => self.locks.pool.run(&["SELECT 1"]).await.map(drop),
        }
    }

    async fn acquire(&self, request: Rc<LockRequest>) -> Result<Grant, AcquireError> {
        if request.mode.permits().is_some() {
            let message = format!(
                "semaphore \"{}\" needs a session: semaphores do not work with pooler=transaction; see postgres+table://",
                request.name()
            );
            return Err(Error::new(Kind::Server, message).into());
        }
        // The token is drawn on a second connection.
        if self.locks.pool.needs_login(1 + usize::from(request.fenced)) {
            request.needs_login();
        }
        let member = self.locks.register(request.clone());
        // A repeated call, as after a grant that came too late, gives up its transaction and starts over. Waiters poll, so it loses no place in a queue.
        member.leave();
        request.restarted();
        let outcome = match request.attempt {
            Attempt::Wait => self.locks.acquire(&member).await,
            Attempt::Try => tokio::select! {
                biased;
                outcome = self.locks.acquire(&member) => outcome,
                error = self.locks.overdue(&member.lock) => Err(error.into()),
            },
            Attempt::Steal => {
                let message = format!(
                    "lock \"{}\" cannot be stolen: steal does not work with pooler=transaction; see postgres+table://",
                    request.name()
                );
                Err(Error::new(Kind::Server, message).into())
            }
        };
        match &outcome {
            Ok(_) => {}
            // The runtime sends no release after `Busy`. But if the lock has two keys (`lock_key=both`), the transaction may have taken the first.
            Err(AcquireError::Busy) => _ = self.release(request).await?,
            Err(_) => {
                request.refused();
                member.leave();
            }
        }
        outcome
    }

    /// If the rollback gets no answer, this process can only close the connection. The server then ends the idle transaction after about `ttl`.
    async fn release(&self, request: Rc<LockRequest>) -> Result<Released> {
        let Some(member) = self.locks.find(&request.owner) else {
            return Ok(Released::NotHeld);
        };
        let was_held = member.is_held();
        member.leave();
        let outcome = match member.state() {
            State::Leaving(hold) => self.in_time(hold.transaction.ended()).await?,
            State::Absent | State::Acquiring(_) | State::Held { .. } => Ok(()),
        };
        self.locks.forget(&request.owner);
        match was_held {
            true => outcome.map(|()| Released::Freed),
            false => Ok(Released::NotHeld),
        }
    }

    /// The rollback goes on without the request.
    fn abandon(&self, request: &LockRequest) -> bool {
        self.locks.forget(&request.owner);
        true
    }

    /// Sends a heartbeat in each hold's transaction. Returns no lost owners, because [`Locks`] reports each loss when its transaction ends.
    async fn renew(&self, _: Vec<Rc<LockRequest>>) -> Result<Vec<Owner>> {
        self.locks.pool.close_unused();
        let heartbeat = |hold: Rc<Hold>| {
            let locks = self.locks.clone();
            tokio::task::spawn_local(async move {
                if hold.transaction.confirm().await.is_ok() {
                    for member in locks.members_of(&hold) {
                        member.request.confirmed(hold.transaction.confirmed());
                    }
                }
            })
        };
        // A silent transaction must not hold up the next renewal of the others.
        let _ = timeout(
            self.terms().lease.renew_every,
            join_all(self.locks.held().into_iter().map(heartbeat)),
        )
        .await;
        Ok(Vec::new())
    }

    async fn query(&self, id: Arc<str>, _extent: Extent) -> Result<Snapshot> {
        let wanted = Wanted::one(id, Options::of(&self.locks.pool.login.options).lock_key);
        Ok(self.snapshots(wanted).await?.pop().unwrap_or_default().1)
    }

    fn marks(&self) -> &dyn MarkStorage {
        &self.marks
    }

    fn records(&self) -> Option<&dyn RecordStorage> {
        None
    }

    async fn list(&self, known: BTreeSet<Arc<str>>, _prefixes: &[String]) -> Result<Snapshots> {
        self.snapshots(Wanted::named(
            known,
            Options::of(&self.locks.pool.login.options).lock_key,
        ))
        .await
    }

    async fn close(&self) {
        let _ = timeout(GOODBYE, self.locks.pool.close()).await;
    }
}
