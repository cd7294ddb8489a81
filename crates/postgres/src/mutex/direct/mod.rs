//! Session-level advisory locks, for a direct connection or a pooler in session mode.
//!
//! A lock is one number ([`Key`]) and belongs to the session that took it; the server frees it when the session ends. The
//! queue is the server's own, first come, first served, readers and writers alike.
//!
//! The invariant has three parts:
//!
//! 1. **A session has each lock once or not at all**, because it has one [claim](request::Claim) on it: for a writer, or for all readers that
//!    share it. PostgreSQL would grant a session its own locks again, whatever the mode, and count. [`locks`] asks a session only for
//!    what no claim has there or is just releasing, and gives back what a cancelled statement may have taken before it asks again.
//! 2. **A request is believed to hold only while the session of its claim answers.** [`Session`] dates each answer by when its question was
//!    sent, sends the heartbeats, and tells of its end, which is the end of all claims there.
//! 3. **A session of ours that no longer answers to us is ended at the server before anybody is told that nothing of its requests is left.**
//!    `session::control` ends what was left behind until the server confirms it, and finds those that wait in vain. The server's own time limits,
//!    which each session sets for itself (`session::sql::settings`), come later than ours.
//!
//! What is free when it is asked for is held on the main session, one for all locks of the process, where no statement waits. Who finds a lock
//! taken waits for it on a session of its own, and holds it there ([`waiting`]). Fencing tokens are transaction ids, drawn on
//! yet another session, because a commit may take long ([`fence`]). Sessions are opened when they are needed, and closed when nobody holds or waits.
//!
//! Nobody can take a lock from a session but by ending it, and with it other locks. So a thief stands at the head of the queue, and whoever has the
//! lock looks with each heartbeat whether there is one, and lets go.

mod allowance;
mod batch;
mod calls;
mod deferred;
mod fence;
mod labels;
mod locks;
mod marks;
mod parts;
mod permits;
mod request;
mod turns;
mod usage;
mod waiting;

use self::locks::Locks;
use self::permits::Semaphores;
use self::request::{Claim, State};
use self::usage::Usage;
use super::names::Names;
use super::query::{LockTable, Wanted};
use crate::client::fault;
use crate::client::login::Login;
use crate::mark::Marks;
use crate::options::Options;
use crate::session::dedicated::Session;
use crate::session::group::Purpose;
use async_trait::async_trait;
use ipc_mutex_backend::url::Server;
use ipc_mutex_backend::{
    AcquireError, Attempt, Backend, BackendTerms, Extent, Grant, LockRequest, MarkStorage, Owner, Receipt,
    RecordStorage, Released, Snapshot, Snapshots, Stage,
};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::mark::Listed;
use ipc_mutex_core::mode::Mode;
use std::cell::Cell;
use std::collections::{BTreeSet, HashMap};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// An answer that is not older than this is as good as a new one.
const FRESH: Duration = Duration::from_millis(500);
/// How long the end of all connections may take.
const GOODBYE: Duration = Duration::from_millis(900);
/// One in so many releases leaves its lock free for a round trip. Waiters that poll have no place in the server's queue, and need such a gap.
const GAP_EVERY: u8 = 17;

pub async fn connect(server: &Server, login: Login) -> Result<Rc<dyn Backend>> {
    let locks = Locks::new(server, login);
    locks.main.session().await?;
    Ok(Rc::new(Direct {
        marks: Marks::new(locks.clone()),
        semaphores: Semaphores::new(&locks),
        locks,
        names: Names::default(),
        releases: Cell::new(0),
        usage: Usage::default(),
    }))
}

struct Direct {
    locks: Rc<Locks>,
    marks: Marks<Rc<Locks>>,
    names: Names,
    semaphores: Semaphores,
    /// Counts up to [`GAP_EVERY`].
    releases: Cell<u8>,
    usage: Usage,
}

impl Direct {
    /// Bounds a try by `connect_timeout`. The time behind other tries, which the server answers, does not count.
    async fn unless_silent(
        &self,
        attempt: impl Future<Output = Result<Grant, AcquireError>>,
    ) -> Result<Grant, AcquireError> {
        let (login, mut attempt, mut since) = (&self.locks.group.login, pin!(attempt), Instant::now());
        loop {
            match timeout_at(since + login.options.connect_timeout, &mut attempt).await {
                Ok(outcome) => return outcome,
                Err(_) if self.locks.last_try.get() > since => since = self.locks.last_try.get(),
                Err(_) => return Err(fault::timed_out(login).into()),
            }
        }
    }

    async fn snapshots(&self, wanted: Wanted) -> Result<Snapshots> {
        let locks = &self.locks;
        locks.tidy_soon();
        let _query = locks.queries.clone();
        deferred::draw_tokens(locks, &wanted).await;
        let rows = calls::who(&locks.control, wanted.only_key()).await;
        // The server may have been replaced, and only a request would find that out.
        let rows = rows.inspect_err(|_| locks.leave_if_unused())?;
        let mut own = locks
            .requests
            .borrow()
            .values()
            .flatten()
            .flatten()
            .filter_map(|request| request.shown())
            .collect();
        self.semaphores.show_waiters(&mut own);
        let table = LockTable::new(rows, own, &locks.group.login.context.identity);
        Ok(table.snapshots(wanted))
    }
}

/// Tells [`Usage`] which calls are work.
#[async_trait(?Send)]
impl MarkStorage for Direct {
    async fn raise_mark(&self, id: Arc<str>, period: u64) -> Result<u64> {
        self.usage.note_mark(&id, period);
        self.marks.raise_mark(id, period).await
    }

    async fn claim_mark(&self, id: Arc<str>, period: u64, receipt: Receipt) -> Result<u64> {
        self.usage.note_mark(&id, period);
        self.marks.claim_mark(id, period, receipt).await
    }

    async fn owns_mark(&self, id: Arc<str>, receipts: Vec<String>) -> Result<bool> {
        self.marks.owns_mark(id, receipts).await
    }

    async fn make_room(&self) -> bool {
        self.usage.make_room(&self.locks).await
    }

    async fn list_marks(&self) -> Result<Vec<Listed>> {
        self.marks.list_marks().await
    }

    async fn clear_mark(&self, id: Arc<str>) -> Result<()> {
        self.marks.clear_mark(id).await
    }
}

#[async_trait(?Send)]
impl Backend for Direct {
    fn terms(&self) -> BackendTerms {
        BackendTerms::new(self.locks.group.login.terms)
    }

    fn answered_recently(&self) -> bool {
        self.locks
            .main
            .current()
            .is_some_and(|session| clock::now().since(session.heard.get()) < FRESH)
    }

    async fn ping(&self) -> Result<()> {
        let limit = self.locks.group.login.options.connect_timeout;
        let look = async {
            let session = self.locks.main.session().await?;
            match session.ping().await {
                Ok(()) => Ok(()),
                // It was cut unnoticed: a new one tells whether the server is there.
                Err(_) => self.locks.main.session().await.map(|_| ()),
            }
        };
        self.locks.tidy_soon();
        let answer = timeout(limit, look).await;
        answer.unwrap_or_else(|_| Err(fault::timed_out(&self.locks.group.login)))
    }

    async fn acquire(&self, ask: Rc<LockRequest>) -> Result<Grant, AcquireError> {
        self.usage.note_lock(&ask);
        if self.locks.needs_login(&ask) {
            ask.needs_login();
        }
        if let Some(wanted) = ask.mode.permits() {
            let permits = Box::pin(self.semaphores.acquire(&ask, wanted));
            return match ask.attempt {
                Attempt::Wait | Attempt::Steal => permits.await,
                Attempt::Try => self.unless_silent(permits).await,
            };
        }
        let (keys, collision) = self.names.look_up(&ask.id, &self.locks.group.login);
        ask.explain(collision);
        match ask.attempt {
            Attempt::Wait | Attempt::Steal => parts::take_keys(&self.locks, &ask, keys).await,
            Attempt::Try => {
                self.unless_silent(Box::pin(parts::try_keys(&self.locks, &ask, keys)))
                    .await
            }
        }
    }

    /// Only statements on one session keep their order, and the next try goes to the main session.
    fn acquires_behind_release(&self, hold: &LockRequest) -> bool {
        self.releases.update(|count| (count + 1) % GAP_EVERY);
        self.releases.get() != 0
            && hold.mode == Mode::Exclusive
            && self.locks.parts(&hold.owner).count() == 1
            && parts::session_of(&self.locks, hold).is_some_and(|session| session.purpose == Purpose::Main)
    }

    async fn release(&self, ask: Rc<LockRequest>) -> Result<Released> {
        self.usage.note_lock(&ask);
        match ask.mode.permits() {
            None => parts::release_keys(&self.locks, &ask).await,
            Some(_) => Box::pin(self.semaphores.release(&ask)).await,
        }
    }

    /// Sessions that were left behind are on a list of their own, which every renewal and every ask that finds a lock taken sees to.
    fn abandon(&self, ask: &LockRequest) -> bool {
        match ask.mode.permits() {
            None => parts::abandon_keys(&self.locks, ask),
            Some(_) => self.semaphores.abandon(ask),
        }
    }

    async fn renew(&self, asks: Vec<Rc<LockRequest>>) -> Result<Vec<Owner>> {
        let locks = &self.locks;
        let deadline = Instant::now() + locks.group.login.terms.renew_every;
        // One that is giving a lock back as well: silent, it would keep it. One that waits cannot answer.
        let answering = |claim: &Claim| matches!(claim.state(), State::Held | State::Ending);
        let held = locks.claims.all(answering);
        let sessions = held.iter().filter_map(|claim| claim.session());
        let first = locks.main.current().or_else(|| sessions.clone().next());
        let looks_for_thieves = first.filter(|_| !held.is_empty()).map(|session| session.id);
        let by_id = |session: Rc<Session>| (session.id, session);
        let sessions: HashMap<_, _> = sessions.chain(locks.main.current()).map(by_id).collect();
        let beat = |session: Rc<Session>| {
            let locks = locks.clone();
            async move {
                let (claims, waiting) = (&locks.claims, &locks.waiting);
                let limit = session.group.login.options.connect_timeout;
                let mut beat = pin!(session.beat());
                if timeout(limit, &mut beat).await.is_err() {
                    // Only holds are worth waiting for the end of the lease.
                    if claims
                        .all(|claim| claim.state() == State::Held && claim.is_at(&session))
                        .is_empty()
                    {
                        session.cut(fault::silent(&session.peer, limit));
                    }
                    beat.await;
                }
                // Each hold lives as long as its own session, whatever is heard of the others.
                for claim in claims.all(|claim| session.is_open() && claim.is_at(&session)) {
                    for member in claim.members() {
                        if let Some(sent) = locks.confirmed(&member.ask.owner) {
                            member.ask.confirmed(sent);
                        }
                    }
                }
                if looks_for_thieves == Some(session.id) {
                    let _ = waiting.look_for_thieves(&session).await;
                }
            }
        };
        let beats: Vec<_> = sessions.into_values().map(beat).map(tokio::task::spawn_local).collect();
        // To its end, whoever waits for that: only then it finds out that the control session itself is silent. What fails is looked at again the next time.
        let control = locks.control.clone();
        let look = tokio::task::spawn_local(async move { control.look().await });
        let control = locks.control.clone();
        tokio::task::spawn_local(async move { control.end_left_behind().await });
        let _ = timeout_at(deadline, look).await;
        for beat in beats {
            let _ = timeout_at(deadline, beat).await;
        }
        // Each loss was told at once; but nobody may believe in what is not held here.
        let is_held = |ask: &Rc<LockRequest>| locks.parts(&ask.owner).map(|part| part.is_granted()).min() == Some(true);
        let gone = |ask: &&Rc<LockRequest>| ask.stage() == Stage::Held && !is_held(ask);
        Ok(asks.iter().filter(gone).map(|ask| ask.owner.clone()).collect())
    }

    async fn query(&self, id: Arc<str>, _extent: Extent) -> Result<Snapshot> {
        let wanted = Wanted::one(id, Options::of(&self.locks.group.login.options).lock_key);
        Ok(self.snapshots(wanted).await?.pop().unwrap_or_default().1)
    }

    fn marks(&self) -> &dyn MarkStorage {
        self
    }

    fn records(&self) -> Option<&dyn RecordStorage> {
        None
    }

    async fn list(&self, known: BTreeSet<Arc<str>>, _prefixes: &[String]) -> Result<Snapshots> {
        self.snapshots(Wanted::named(
            known,
            Options::of(&self.locks.group.login.options).lock_key,
        ))
        .await
    }

    async fn close(&self) {
        let deadline = Instant::now() + GOODBYE;
        let locks = &self.locks;
        let mut open: Vec<_> = locks.waiting.close().chain(locks.control.tokens.close()).collect();
        for session in locks.claims.all(|_| true).iter().filter_map(|claim| claim.session()) {
            if session.purpose == Purpose::Wait {
                session.cut(Error::new(Kind::Connect, "the server's last mutex was closed"));
            }
        }
        // Some may turn out to be left behind.
        for session in open.drain(..) {
            let _ = timeout_at(deadline, session.ended()).await;
        }
        let _ = timeout_at(deadline, locks.control.end_left_behind()).await;
        locks.group.is_closed.set(true);
        locks.group.login.attempts.close();
        open.extend(locks.main.close());
        open.extend(locks.control.close());
        for session in open {
            let _ = timeout_at(deadline, session.ended()).await;
        }
        locks.requests.borrow_mut().clear();
    }
}
