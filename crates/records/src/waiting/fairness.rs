//! Decides whether the loser of a conflict swaps again at once, so that its call enters the queue in order. No I/O and no clock.
//!
//! A caller has no place in the queue until its swap wins, so later calls overtake it during a backoff.
//! A backoff helps only against a crowd of racers, and such a crowd keeps the lock from changing hands.
//! So the backoff starts anew whenever a conflict shows that the lock has changed hands.

use super::crowd::Demand;
use crate::format::LockRecord;
use ipc_mutex_core::mode::Mode;

/// How many grants a process needs after one of its waiters has given up, before it skips a backoff again.
/// If callers time out, the queue is too long, and each entry that joins and leaves in vain costs two writes.
const GRANTS_AFTER_GIVING_UP: usize = 8;

pub struct Fairness {
    /// See [`crate::store::Store::has_cheap_losses`]. Elsewhere, lost swaps cost too much to spend more of them on the order.
    has_cheap_losses: bool,
    /// The rest of [`GRANTS_AFTER_GIVING_UP`].
    missing_grants: usize,
}

impl Fairness {
    pub fn new(has_cheap_losses: bool) -> Self {
        Self {
            has_cheap_losses,
            missing_grants: 0,
        }
    }

    /// Notes a swap that has served `demand`.
    pub fn wrote(&mut self, demand: Demand) {
        self.missing_grants = match demand.has_given_up {
            true => GRANTS_AFTER_GIVING_UP,
            false => self.missing_grants.saturating_sub(demand.releases),
        };
    }

    /// Whether the backoff starts anew after a swap from `base` to `planned` has conflicted, and has `found` another record.
    /// Readers and the holders of permits race for a record even while it changes hands, so they keep their backoff.
    /// So does a swap that has `shared_commit` with other records' writes: it makes them wait for its row, and keeps that row locked during their commit.
    pub fn skips_backoff(
        &self,
        base: &LockRecord,
        planned: &LockRecord,
        found: &LockRecord,
        shared_commit: bool,
    ) -> bool {
        let holder = |record: &LockRecord| record.held.first().map(|entry| entry.token);
        let mut entries = [base, planned, found].into_iter().flat_map(LockRecord::present);
        self.has_cheap_losses
            && !shared_commit
            && self.missing_grants == 0
            && holder(base) != holder(found)
            && entries.all(|entry| entry.mode() == Mode::Exclusive)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Record;
    use serde_json::{Value, json};

    /// An entry of `process` for an exclusive lock.
    fn entry(process: &str, request: u64) -> Value {
        json!({ "p": process, "o": request, "n": request, "ttl": 1, "token": request })
    }

    fn record(held: &[Value], queue: &[Value]) -> LockRecord {
        LockRecord::decode(Some(&Record {
            version: 1.into(),
            written_at: 0,
            body: json!({ "v": 1, "held": held, "queue": queue }).to_string().into(),
        }))
    }

    /// Whether the backoff starts anew if a swap that adds `waiter` finds the lock released.
    fn skips_with(fairness: &Fairness, waiter: Value) -> bool {
        let holder = [entry("other", 1)];
        fairness.skips_backoff(
            &record(&holder, &[]),
            &record(&holder, &[waiter]),
            &record(&[], &[]),
            false,
        )
    }

    #[test]
    fn only_an_exclusive_lock_with_cheap_losses_skips_the_backoff() {
        let (table, mut reader) = (Fairness::new(true), entry("me", 2));
        assert!(skips_with(&table, entry("me", 2)));
        assert!(!skips_with(&Fairness::new(false), entry("me", 2)));
        reader["mode"] = "shared".into();
        assert!(!skips_with(&table, reader.clone()));
        (reader["weight"], reader["permits"]) = (1.into(), 1.into());
        assert!(!skips_with(&table, reader));
    }

    #[test]
    fn a_swap_that_has_shared_a_commit_keeps_its_backoff() {
        let holder = [entry("other", 1)];
        let (base, planned) = (record(&holder, &[]), record(&holder, &[entry("me", 2)]));
        let skips =
            |shared_commit| Fairness::new(true).skips_backoff(&base, &planned, &record(&[], &[]), shared_commit);
        assert_eq!([skips(false), skips(true)], [true, false]);
    }

    #[test]
    fn a_process_whose_waiter_has_given_up_needs_eight_grants() {
        let mut fairness = Fairness::new(true);
        let release = Demand {
            releases: 1,
            ..Demand::default()
        };
        fairness.wrote(Demand {
            has_given_up: true,
            ..release
        });
        for _ in 0..GRANTS_AFTER_GIVING_UP {
            assert!(!skips_with(&fairness, entry("me", 4)));
            fairness.wrote(Demand::default());
            fairness.wrote(release);
        }
        assert!(skips_with(&fairness, entry("me", 4)));
    }
}
