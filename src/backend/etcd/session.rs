//! The session of a process: opened by the first ask, renewed and proven for all that it holds, and ended.
//!
//! One lease per process and server, besides one per lock that several processes share. etcd deletes its keys when it was not kept alive for
//! its time to live, so the process's places and holds go together.

use super::bundle::pair;
use super::fault::{Fault, unreachable};
use super::hold::stands;
use super::keys::Keys;
use super::lease::{self, Purpose, Renewal, keep_alive};
use super::link::Link;
use super::store::{Etcd, Session, get, probe, read};
use crate::backend::{LockRequest, Owner, Stage};
use crate::clock;
use crate::core::mode::Mode;
use crate::error::Result;
use etcd_client::{ResponseHeader, Txn, TxnOp, TxnResponse};
use futures_util::future::{FutureExt, select_ok};
use futures_util::stream::{self, FuturesUnordered, StreamExt};
use std::cell::Cell;
use std::collections::{HashMap, HashSet};
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;

/// How often a renewal is repeated at once because the leader changed while it was proven.
const TERMS: usize = 3;
/// Reads of holds under way together.
const READS_AT_A_TIME: usize = 50;
/// Keep-alives under way together; each is a stream of its own on the one connection.
const AT_A_TIME: usize = 500;

/// What came of keeping each lease alive.
type Renewals = HashMap<i64, Result<Renewal, Fault>>;

impl Etcd {
    /// The session, with at least half its time left or just renewed, for an ask of the lock that `keys` names.
    pub async fn session(&self, keys: &Keys) -> Result<Rc<Session>, Fault> {
        if let Some(session) = self.fresh() {
            return Ok(session);
        }
        let key = keys.main.clone();
        self.for_all(&self.opening, async |etcd| etcd.renew_or_open(key).await)
            .await
    }

    /// The session, if so little of its lease is used up that nothing need be asked before using it.
    fn fresh(&self) -> Option<Rc<Session>> {
        self.current()
            .filter(|session| clock::now().since(session.renewed.get()) < self.ttl / 2)
    }

    async fn renew_or_open(&self, key: String) -> Result<Rc<Session>, Fault> {
        if let Some(session) = self.fresh() {
            return Ok(session);
        }
        if let Some(session) = self.current()
            && self.renew_session(&session, &key).await?
        {
            return Ok(session);
        }
        let lease = self.new_lease(Purpose::Session, self.ttl).await?.keep();
        let session = Rc::new(Session {
            renewed: Cell::new(lease.sent),
            lease: lease.lease,
            key,
            over: watch::Sender::new(false),
        });
        *self.session.borrow_mut() = Some(session.clone());
        Ok(session)
    }

    /// Comes before each renewal of the session. A process that gets no answers cannot clear its keys away, so it must not keep them alive. That a
    /// connection is open shows nothing: without a password, opening needs no answer.
    async fn probe_if_overdue(&self, link: &Link, session: &Session) -> Result<(), Fault> {
        if clock::now().since(session.renewed.get()) >= self.ttl {
            probe(link).await?;
        }
        Ok(())
    }

    /// Renews the session and proves that by a read of `key`; whether there still is a session.
    pub async fn renew_session(&self, session: &Session, key: &str) -> Result<bool, Fault> {
        self.probe_if_overdue(&self.link, session).await?;
        for _ in 0..TERMS {
            let renewal = match keep_alive(&self.link, session.lease).await {
                Err(Fault::LeaseGone) => {
                    self.session_ended(session);
                    return Ok(false);
                }
                other => other?,
            };
            if renewal.is_proven_by(get(&self.link, key).await?.header()) {
                session.renewed.update(|before| before.max(renewal.sent));
                return Ok(true);
            }
        }
        Err(unreachable(&self.link.peer(), "its leader changes"))
    }

    /// Renews the leases of the session and of all holds, and moves on the holds whose leases were proven to be renewed and
    /// whose keys are there. Gives the owners of those that the server no longer has.
    pub async fn renew_all(&self, asks: Vec<Rc<LockRequest>>) -> Result<Vec<Owner>> {
        if asks.iter().any(|ask| ask.stage() == Stage::Waiting) {
            self.test_watches();
        }
        // As it is now: what is granted or given back while the server is asked is judged the next time.
        let held = asks.into_iter().filter(|ask| ask.stage() == Stage::Held);
        let (mut held, unknown): (Vec<_>, Vec<_>) = held.partition(|ask| self.holds.borrow().contains_key(&ask.owner));
        let mut gone = unknown.iter().map(|ask| ask.owner.clone()).collect();
        let link = self.renewing().await.inspect_err(|_| self.test_watches())?;
        for _ in 0..TERMS {
            let Some(session) = self.current() else { return Ok(gone) };
            match self.renew_once(&link, &session, held, &mut gone).await {
                Ok(None) => return Ok(gone),
                Ok(Some(unproven)) => held = unproven,
                Err(fault) => {
                    self.test_watches();
                    return Err(fault.into());
                }
            }
        }
        Err(unreachable(&link.peer(), "its leader changes").into())
    }

    /// The connection for a renewal. While the one for renewals cannot be opened, the other one will do: both are asked, and the first that answers is it.
    async fn renewing(&self) -> Result<Rc<Link>, Fault> {
        if self.renewer.is_open() {
            return Ok(self.renewer.clone());
        }
        let answering = |link: &Rc<Link>, pause| {
            let link = link.clone();
            async move {
                sleep(pause).await;
                probe(&link).await.map(|()| link)
            }
        };
        // It goes on if the other one is quicker, and is there for the next renewal.
        let own = tokio::task::spawn_local(answering(&self.renewer, Duration::ZERO));
        let own = async { own.await.map_err(|_| self.closed())? };
        let other = answering(&self.link, self.renewer.limit / 4);
        let found = select_ok([own.boxed_local(), other.boxed_local()]);
        Ok(self.renewer.in_time(found).await?.0)
    }

    /// Gives the holds that stand, but are not proven, if it is worth another try at once: the leader changed, or the lock lives under another
    /// lease now.
    async fn renew_once(
        &self,
        link: &Link,
        session: &Session,
        held: Vec<Rc<LockRequest>>,
        gone: &mut Vec<Owner>,
    ) -> Result<Option<Vec<Rc<LockRequest>>>, Fault> {
        self.probe_if_overdue(link, session).await?;
        let renewals = self.keep_all_alive(link, session.lease, &held).await;
        let own = match renewals.get(&session.lease).cloned().ok_or_else(|| self.closed())? {
            Err(Fault::LeaseGone) => {
                self.session_ended(session);
                return Ok(None);
            }
            own => own?,
        };
        let (mut unproven, mut repeat) = (Vec::new(), false);
        let mut rest = vec![held];
        let mut under_way = FuturesUnordered::new();
        let mut failure = None;
        loop {
            while failure.is_none()
                && under_way.len() < READS_AT_A_TIME
                && let Some(mut some) = rest.pop()
            {
                if some.len() > self.holds_per_read.get() {
                    rest.push(some.split_off(self.holds_per_read.get()));
                }
                under_way.push(async move { (self.read_keys(link, &session.key, &some).await, some) });
            }
            let Some((answer, mut some)) = under_way.next().await else {
                break;
            };
            let half = some.len() / 2;
            match answer {
                Ok(response) if own.is_proven_by(response.header()) => {
                    session.renewed.update(|before| before.max(own.sent));
                    unproven.extend(self.prove(some, own, &renewals, &response, gone));
                }
                Ok(_) => {
                    repeat = true;
                    unproven.extend(some);
                }
                // Rights on one lock say nothing about those on another.
                Err(Fault::Forbidden(_)) if half > 0 => {
                    rest.push(some.split_off(half));
                    rest.push(some);
                }
                // Its lease runs out unless the right comes back.
                Err(Fault::Forbidden(_)) => {}
                Err(Fault::TooMuch(_)) if half > 0 => {
                    self.holds_per_read.set(self.holds_per_read.get().min(half));
                    rest.push(some);
                }
                Err(fault) => failure = Some(fault),
            }
        }
        match failure {
            Some(fault) => Err(fault),
            None => Ok(Some(unproven).filter(|unproven| repeat || !unproven.is_empty())),
        }
    }

    /// Judges these holds by a read of their keys that was sent after the answers to all `renewals`, and proves that of the session. Gives those
    /// that stand, but whose lock's lease is not proven.
    fn prove(
        &self,
        read: Vec<Rc<LockRequest>>,
        own: Renewal,
        renewals: &Renewals,
        response: &TxnResponse,
        gone: &mut Vec<Owner>,
    ) -> Vec<Rc<LockRequest>> {
        let answers = response.op_responses();
        let mut index = 0;
        let mut unproven = Vec::new();
        for ask in read {
            let main = pair(&answers, index);
            let reader = (ask.mode == Mode::Shared).then(|| pair(&answers, index + 1));
            index += 1 + usize::from(reader.is_some());
            let lease = main.map_or(0, etcd_client::KeyValue::lease);
            let renewal = renewals.get(&lease);
            if !stands(&ask, &self.context.identity, main, reader.flatten())
                || matches!(renewal, Some(Err(Fault::LeaseGone)))
            {
                // A hold that was given back meanwhile is not lost.
                gone.extend(self.forget_hold(&ask.owner).map(|_| ask.owner.clone()));
                continue;
            }
            let mut holds = self.holds.borrow_mut();
            let Some(hold) = holds.get_mut(&ask.owner) else {
                continue;
            };
            hold.revision = response.header().map_or(hold.revision, ResponseHeader::revision);
            match renewal {
                Some(Ok(renewal)) if renewal.is_proven_by(response.header()) => {
                    ask.confirmed(own.sent.min(renewal.sent))
                }
                Some(Err(_)) => {}
                Some(Ok(_)) | None => {
                    hold.lease = lease;
                    unproven.push(ask);
                }
            }
        }
        unproven
    }

    /// Keeps the session's lease and those of the locks of these holds alive, many at a time.
    async fn keep_all_alive(&self, link: &Link, own: i64, held: &[Rc<LockRequest>]) -> Renewals {
        let lease_of = |ask: &Rc<LockRequest>| self.holds.borrow().get(&ask.owner).map(|hold| hold.lease);
        let leases: HashSet<_> = held.iter().filter_map(lease_of).chain([own]).collect();
        let renew = |lease| async move { (lease, keep_alive(link, lease).await) };
        stream::iter(leases)
            .map(renew)
            .buffer_unordered(AT_A_TIME)
            .collect()
            .await
    }

    /// Asks something on the connection that has the watches: if it has gone silent, nobody else would notice for long.
    fn test_watches(&self) {
        let me = self.me.clone();
        tokio::task::spawn_local(async move {
            if let Some(etcd) = me.upgrade() {
                // The failure itself turns to another node.
                let _ = etcd.probe().await;
            }
        });
    }

    /// The server no longer has this session's lease, so none of its keys: holds are lost, waiters begin anew.
    fn session_ended(&self, session: &Session) {
        if session.over.send_replace(true) {
            return;
        }
        // Until now no other one has begun, and nothing was granted under another.
        self.session.take();
        for hold in self.holds.take().values() {
            self.lose(hold, "the etcd lease of this process has ended");
        }
    }

    /// Ends the session with everything that it has.
    pub async fn end(&self) {
        self.holds.borrow_mut().clear();
        // One may be about to begin.
        drop(self.opening.lock().await);
        let session = self.session.borrow_mut().take();
        if let Some(session) = session {
            lease::revoke(&self.link, session.lease).await;
        }
        self.end_common().await;
        self.background.done().await;
    }

    /// Reads the keys of these holds or, without holds, the key `any`, which shows no more than the term.
    async fn read_keys(&self, link: &Link, any: &str, some: &[Rc<LockRequest>]) -> Result<TxnResponse, Fault> {
        let mut reads = Vec::with_capacity(some.len() * 2);
        for ask in some {
            let keys = Keys::new(&ask.id);
            reads.push(TxnOp::get(&*keys.main, None));
            if ask.mode == Mode::Shared {
                // For one that has left meanwhile, a key that is never there.
                let own = self.slots.of(&ask.owner).map(|slot| keys.reader(&slot));
                reads.push(TxnOp::get(own.unwrap_or(keys.readers), None));
            }
        }
        if reads.is_empty() {
            reads.push(TxnOp::get(any, None));
        }
        read(link, Txn::new().and_then(reads)).await
    }
}
