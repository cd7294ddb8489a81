//! The slots of one semaphore that this process has. Each slot is an advisory lock on the main session, and stands for one permit.

use crate::backend::Owner;
use crate::backend::pgsql::client::fault::{Fault, uncancelled};
use crate::backend::pgsql::mutex::permit_keys::PermitKeys;
use crate::backend::pgsql::session::dedicated::{Parameter, Prepared, Session};
use crate::core::mode::Permits;
use std::collections::{HashMap, HashSet};
use std::rc::Rc;
use tokio::sync::Mutex;
use tokio_postgres::types::Type;

/// `$1` is the turnstile, and `$2` are numbers of slots. A shared try of the turnstile fails if another session holds it or waits for it.
#[derive(Clone, Copy)]
enum Statement {
    /// Takes up to `$3` slots, unless somebody waits and the caller is not first (`$4`). Gives their numbers.
    Take,
    /// Frees the slots, and then tells whether somebody waits.
    Free,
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
        }
    }
}

/// The slots of one request. After a failed statement, all that the request may have.
struct Taken {
    session: Rc<Session>,
    numbers: Vec<i32>,
}

pub struct Slots {
    pub keys: PermitKeys,
    /// Locked during each statement: the server would grant a session its own slots again.
    taken: Mutex<HashMap<Owner, Taken>>,
}

impl Slots {
    pub fn new(id: &str) -> Self {
        Self {
            keys: PermitKeys::of(id),
            taken: Mutex::default(),
        }
    }

    /// Adds free slots to those of `owner`. Gives one of them if `owner` now has its whole weight. The future must not be dropped.
    ///
    /// After an error, or to change the session, [free](Self::free) first.
    pub async fn take(
        &self,
        session: &Rc<Session>,
        owner: Owner,
        wanted: Permits,
        is_first: bool,
    ) -> Result<Option<i32>, Fault> {
        let mut taken = self.taken.lock().await;
        let here = taken.values().filter(|each| each.session.id == session.id);
        let here: HashSet<i32> = here.flat_map(|each| &each.numbers).copied().collect();
        let candidates = Vec::from_iter((1..=wanted.limit().cast_signed()).filter(|number| !here.contains(number)));
        let own = taken.entry(owner).or_insert_with(|| Taken {
            session: session.clone(),
            numbers: Vec::new(),
        });
        let missing = i64::from(wanted.weight()) - own.numbers.len() as i64;
        let parameters: [Parameter<'_>; 4] = [
            (&self.keys.base, Type::INT8),
            (&candidates, Type::INT4_ARRAY),
            (&missing, Type::INT8),
            (&is_first, Type::BOOL),
        ];
        let answer: Result<Vec<i32>, _> = uncancelled(async |again| {
            if again {
                self.unlock(session, &candidates).await?;
            }
            session.call(Statement::Take, &parameters).await
        })
        .await;
        own.numbers.extend(answer.as_ref().unwrap_or(&candidates));
        let is_whole = answer?.len() as i64 == missing;
        Ok(own.numbers.first().copied().filter(|_| is_whole))
    }

    /// Frees the slots of `owner`. Tells whether another session waits for them. The future must not be dropped.
    pub async fn free(&self, owner: &Owner) -> Result<bool, Fault> {
        let mut taken = self.taken.lock().await;
        let outcome = match taken.get(owner).filter(|own| !own.numbers.is_empty()) {
            Some(own) => uncancelled(async |_| self.unlock(&own.session, &own.numbers).await).await,
            None => Ok(false),
        };
        if let Ok(_) | Err(Fault::Gone(_)) = outcome {
            taken.remove(owner);
        }
        outcome
    }

    async fn unlock(&self, session: &Session, numbers: &[i32]) -> Result<bool, Fault> {
        let parameters: [Parameter<'_>; 2] = [(&self.keys.base, Type::INT8), (&numbers, Type::INT4_ARRAY)];
        session.call(Statement::Free, &parameters).await
    }
}
