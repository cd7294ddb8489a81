//! The slots of one semaphore that this process has. Each slot is an advisory lock on the main session, and stands for one permit.

use crate::client::connect::SessionId;
use crate::client::fault::{Fault, uncancelled};
use crate::mutex::direct::locks::Locks;
use crate::mutex::permit_keys::PermitKeys;
use crate::session::dedicated::{Parameter, Prepared, Session};
use ipc_mutex_backend::{Batcher, Exchange, Part};
use ipc_mutex_core::mode::Permits;
use std::cell::RefCell;
use std::collections::HashSet;
use std::rc::Rc;
use tokio_postgres::types::Type;

/// The channel on which a release wakes the first waiter by `NOTIFY`. The payload is the key of the semaphore's turnstile.
pub const CHANNEL: &str = "ipc_mutex_permits";

/// The statements about slots. `$1` is the key of the turnstile, and `$2` are numbers of slots.
/// A shared try of the turnstile tells whether somebody waits: it fails if another session holds the turnstile or waits for it.
#[derive(Clone, Copy)]
enum Statement {
    /// Takes up to `$3` slots, unless somebody waits and the caller is not first (`$4`). Gives their numbers.
    Take,
    /// Frees the slots, and then tells whether somebody waits.
    Free,
    /// Counts the taken slots up to the number `$2` in `pg_locks`. Trying each slot instead would take the free ones for a moment,
    /// and so hide them from the first waiter.
    Count,
}

impl Prepared for Statement {
    fn id(&self) -> [u8; 3] {
        [u8::MAX, *self as u8, 0]
    }

    fn select(&self) -> String {
        let nobody_waits = "pg_catalog.pg_try_advisory_xact_lock_shared($1::bigint)";
        let slots = "FROM pg_catalog.unnest($2::int[]) s(n)";
        match self {
            Self::Take => format!(
                "SELECT CASE WHEN $4::bool OR {nobody_waits} THEN ARRAY(SELECT n {slots} \
                 WHERE pg_catalog.pg_try_advisory_lock($1::bigint + n) LIMIT $3::bigint) ELSE ARRAY[]::int[] END"
            ),
            Self::Free => format!(
                "SELECT CASE WHEN (SELECT pg_catalog.count(pg_catalog.pg_advisory_unlock($1::bigint + n)) {slots}) > 0 \
                 THEN NOT {nobody_waits} ELSE false END"
            ),
            Self::Count => "SELECT (SELECT pg_catalog.count(*) FROM pg_catalog.pg_locks \
                 WHERE locktype = 'advisory' AND objsubid = 1 \
                 AND ((classid::bigint << 32) | objid::bigint) BETWEEN $1::bigint + 1 AND $1::bigint + $2::bigint)"
                .to_owned(),
        }
    }
}

/// Slots on one session, in ascending order. They stay taken until they are passed to [`Slots::free`].
pub struct Taken {
    pub session: Rc<Session>,
    pub numbers: Vec<i32>,
}

impl Taken {
    pub fn none(session: Rc<Session>) -> Self {
        Self {
            session,
            numbers: Vec::new(),
        }
    }

    /// The slots for one request, if there are enough within its limit.
    pub fn split_off(&mut self, wanted: Permits) -> Option<Self> {
        let weight = wanted.weight() as usize;
        (self.within(wanted.limit()) >= weight).then(|| Self {
            session: self.session.clone(),
            numbers: self.numbers.drain(..weight).collect(),
        })
    }

    fn within(&self, limit: u32) -> usize {
        self.numbers.partition_point(|number| number.cast_unsigned() <= limit)
    }
}

pub struct Slots {
    pub keys: PermitKeys,
    /// The slots that this process has, by number and session, until the server has answered their release.
    /// [`Self::fill`] skips them, because the server would grant a session its own slots again.
    in_use: RefCell<HashSet<(i32, SessionId)>>,
    releases: Rc<Batcher<Releases>>,
}

impl Slots {
    pub fn new(locks: &Rc<Locks>, id: &str) -> Self {
        let (keys, locks) = (PermitKeys::of(id), locks.clone());
        Self {
            keys,
            in_use: RefCell::default(),
            releases: Batcher::new(Releases { keys, locks }, usize::MAX),
        }
    }

    /// Adds free slots to `taken` until it has `weight` within `limit`. One call may run at a time, and its future must not be dropped.
    ///
    /// After an error, `taken` lists all slots that the statement may have taken, and is only good for [`free`](Self::free).
    pub async fn fill(&self, taken: &mut Taken, weight: u32, limit: u32, is_first: bool) -> Result<(), Fault> {
        let session = &taken.session;
        let missing = (i64::from(weight) - taken.within(limit) as i64).max(0);
        let is_candidate = |number: &i32| !self.in_use.borrow().contains(&(*number, session.id));
        let candidates = Vec::from_iter((1..=limit.cast_signed()).filter(is_candidate));
        let parameters: [Parameter<'_>; 4] = [
            (&self.keys.base, Type::INT8),
            (&candidates, Type::INT4_ARRAY),
            (&missing, Type::INT8),
            (&is_first, Type::BOOL),
        ];
        let answer: Result<Vec<i32>, _> = uncancelled(async |again| {
            if again {
                unlock(session, self.keys, &candidates).await?;
            }
            session.call(Statement::Take, &parameters).await
        })
        .await;
        let numbers = answer.as_ref().unwrap_or(&candidates);
        self.in_use
            .borrow_mut()
            .extend(numbers.iter().map(|number| (*number, session.id)));
        taken.numbers.extend(numbers);
        taken.numbers.sort_unstable();
        answer.map(drop)
    }

    /// Whether a quarter of the slots within `limit` would stay free beside `weight`. Only a hint: `false` after an error, and the same
    /// semaphore in another database counts too.
    pub async fn are_plenty(&self, session: &Session, weight: u32, limit: u32) -> bool {
        let Some(most) = (limit * 3 / 4).checked_sub(weight) else {
            return false;
        };
        let limit = i64::from(limit);
        let parameters: [Parameter<'_>; 2] = [(&self.keys.base, Type::INT8), (&limit, Type::INT8)];
        let taken = session.call::<i64>(Statement::Count, &parameters).await;
        taken.is_ok_and(|taken| taken <= i64::from(most))
    }

    /// Frees slots and wakes the first waiter. Resolves when the server has confirmed, or the session is over. The future must not be dropped.
    pub async fn free(&self, taken: Taken) {
        if taken.numbers.is_empty() {
            return;
        }
        let taken = Rc::new(taken);
        let session = &taken.session;
        if self.releases.submit(taken.clone()).await.is_err() {
            session.cut(session.lost());
        }
        for number in &taken.numbers {
            self.in_use.borrow_mut().remove(&(*number, session.id));
        }
        // The first waiter may be in this process.
        session.group.login.notifications.send(self.keys.base);
    }
}

struct Releases {
    keys: PermitKeys,
    locks: Rc<Locks>,
}

impl Exchange for Releases {
    type Item = Rc<Taken>;
    type Answer = ();

    const SENDS_ABANDONED: bool = true;

    fn fitting<'a>(&self, waiting: impl Iterator<Item = &'a Rc<Taken>>) -> usize {
        let mut first = None;
        waiting
            .take_while(|each| *first.get_or_insert(each.session.id) == each.session.id)
            .count()
    }

    async fn send(&self, parts: Vec<Part<Self>>) {
        let session = &parts[0].item.session;
        let numbers = Vec::from_iter(parts.iter().flat_map(|part| &part.item.numbers).copied());
        let is_awaited = self
            .locks
            .insist(session, async |_| unlock(session, self.keys, &numbers).await)
            .await;
        parts.into_iter().for_each(|part| part.answer(()));
        if is_awaited == Some(true) {
            // NOTIFY commits, which may take long. If it fails, the waiter's next poll finds the slots.
            let sql = format!("NOTIFY {CHANNEL}, '{}'", self.keys.base);
            let _ = self
                .locks
                .control
                .commit(async |session| session.execute_one(&sql).await, || None)
                .await;
        }
    }
}

async fn unlock(session: &Session, keys: PermitKeys, numbers: &[i32]) -> Result<bool, Fault> {
    let parameters: [Parameter<'_>; 2] = [(&keys.base, Type::INT8), (&numbers, Type::INT4_ARRAY)];
    session.call(Statement::Free, &parameters).await
}
