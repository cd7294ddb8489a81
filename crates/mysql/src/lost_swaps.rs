//! Lets the answer to a barrier stand in for the lost answer to a lock's swap. `client/unanswered.rs` explains the barrier.
//!
//! A read grants no lock, because it can show a commit that no replica has. So the engine would repeat a swap whose answer was lost.
//! If each write of that lock outlasted `connect_timeout`, no repetition would be answered either.
//!
//! A replica confirms commits in order. So it has a version that was read before an answered barrier.
//! The version must be read after the barrier too, because a failover may have come between the first read and the barrier.

use super::client::unanswered::may_result_from;
use ipc_mutex_core::error::Result;
use ipc_mutex_records::store::{Key, Operation, Seen, Space, Swap, Version};
use std::cell::RefCell;
use std::collections::HashMap;

/// A read that may have shown a lost swap, and the version that it showed.
pub type Doubt = (Operation, Version);

#[derive(Default)]
pub struct LostSwaps {
    /// The last failed swap of each lock, until an exchange for that lock is answered.
    swaps: RefCell<HashMap<Key, Swap>>,
    /// The versions that the last barrier has confirmed. The engine asks for them as soon as the exchange has ended.
    confirmed: RefCell<HashMap<Key, Version>>,
}

impl LostSwaps {
    /// Notes an exchange that has failed.
    pub fn failed(&self, operations: &[Operation]) {
        let of_locks = operations.iter().filter(|each| each.key.space == Space::Lock);
        let swaps = of_locks.filter_map(|each| Some((each.key.clone(), each.swap.clone()?)));
        self.swaps.borrow_mut().extend(swaps);
    }

    /// Notes an exchange that was answered. Returns those of its reads that a barrier should confirm.
    pub fn answered(&self, operations: &[Operation], answers: &[Result<Seen>]) -> Vec<Doubt> {
        let mut swaps = self.swaps.borrow_mut();
        let doubt = |(operation, answer): (&Operation, &Result<Seen>)| {
            let lost = swaps.remove(&operation.key).filter(|lost| lost.body.is_some())?;
            let record = answer.as_ref().ok()?.record.as_ref()?;
            let is_doubted = operation.swap.is_none() && may_result_from(&lost, Space::Lock, Some(record));
            is_doubted.then(|| (operation.clone(), record.version.clone()))
        };
        operations.iter().zip(answers).filter_map(doubt).collect()
    }

    /// Notes the `answers` to the reads of `doubts`, which were repeated behind an answered barrier.
    pub fn confirm(&self, doubts: Vec<Doubt>, answers: &[Result<Seen>]) {
        let unchanged = |((read, version), answer): (Doubt, &Result<Seen>)| {
            (answer.as_ref().ok()?.record.as_ref()?.version == version).then_some((read.key, version))
        };
        let confirmed = doubts.into_iter().zip(answers).filter_map(unchanged);
        self.confirmed.replace(confirmed.collect());
    }

    pub fn is_confirmed(&self, key: &Key, version: &Version) -> bool {
        self.confirmed.borrow().get(key) == Some(version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ipc_mutex_records::store::Record;

    fn version(number: u64) -> Version {
        Version { number, tag: None }
    }

    fn read(id: &str) -> Operation {
        Operation {
            key: Space::Lock.key(id),
            swap: None,
            known: None,
            is_changing: false,
        }
    }

    fn swap_of_version_1(id: &str) -> Operation {
        let swap = Some(Swap {
            expect: Some(version(1)),
            body: Some("{}".into()),
            caption: None,
        });
        Operation { swap, ..read(id) }
    }

    fn seen(number: u64) -> Result<Seen> {
        let record = Some(Record {
            version: version(number),
            written_at: 0,
            body: "{}".into(),
        });
        Ok(Seen {
            swapped: false,
            record,
            now: 0,
        })
    }

    #[test]
    fn only_the_first_read_that_may_show_a_lost_swap_is_doubted() {
        let (lost, reads) = (LostSwaps::default(), ["written", "unwritten", "other"].map(read));
        lost.failed(&["written", "unwritten"].map(swap_of_version_1));
        let answers = [seen(2), seen(1), seen(2)];
        assert_eq!(lost.answered(&reads, &answers), [(read("written"), version(2))]);
        assert_eq!(lost.answered(&reads, &answers), []);
    }

    #[test]
    fn a_barrier_confirms_only_a_version_that_was_read_before_and_after_it() {
        let lost = LostSwaps::default();
        let doubts = ["kept", "changed"].map(|id| (read(id), version(2)));
        lost.confirm(doubts.into(), &[seen(2), seen(3)]);
        let asked = [("kept", 2), ("kept", 3), ("changed", 2), ("changed", 3)];
        let confirmed = asked.map(|(id, number)| lost.is_confirmed(&Space::Lock.key(id), &version(number)));
        assert_eq!(confirmed, [true, false, false, false]);
    }
}
