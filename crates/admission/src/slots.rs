//! The names of places in a queue and of readers' keys, which one ask after another uses.
//!
//! etcd keeps a deleted key until a compaction, Consul for a quarter of an hour, and both go through it for every range that it lies in. With a new name
//! for each ask, a lock would grow slower with every waiter and reader that it had.
//!
//! An ask has one slot for all its life. It passes that on only if the server has no key of it, and nothing can arrive that writes or deletes one.

use ipc_mutex_backend::{LockRequest, Owner};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

/// The pool's first owner, who is unique among all processes, and a number. The asks of one lock have numbers next to each other.
#[derive(Debug, Clone)]
pub struct Slot(pub Arc<str>);

#[derive(Default)]
pub struct Slots {
    first: OnceCell<Owner>,
    taken: RefCell<HashMap<Owner, Grant>>,
    /// Of the locks that have asks.
    locks: RefCell<HashMap<Arc<str>, Numbers>>,
    /// No lock uses a lower number again, so none has to remember which were spoiled.
    floor: Cell<u64>,
}

struct Grant {
    id: Arc<str>,
    number: u64,
    slot: Slot,
    is_leaving: bool,
}

#[derive(Default)]
struct Numbers {
    asks: usize,
    /// Those below `next` that were given back.
    free: BTreeSet<u64>,
    next: u64,
}

impl Numbers {
    /// The lowest, so that those of a past crowd stay untouched.
    fn take(&mut self, floor: u64) -> u64 {
        self.asks += 1;
        let free = std::iter::from_fn(|| self.free.pop_first()).find(|number| *number >= floor);
        let number = free.unwrap_or(self.next.max(floor));
        self.next = self.next.max(number + 1);
        number
    }
}

impl Slots {
    /// That of this ask, from now until it has [left](Self::leave) for good.
    pub fn take(&self, LockRequest { id, owner, .. }: &LockRequest) -> Slot {
        let new = || {
            let mut locks = self.locks.borrow_mut();
            let number = locks.entry(id.clone()).or_default().take(self.floor.get());
            let first = self.first.get_or_init(|| owner.clone());
            Grant {
                id: id.clone(),
                number,
                slot: Slot(format!("{}-{number:04x}", first.0).into()),
                is_leaving: false,
            }
        };
        let mut all = self.taken.borrow_mut();
        all.entry(owner.clone()).or_insert_with(new).slot.clone()
    }

    /// `None` if the ask has left.
    pub fn of(&self, owner: &Owner) -> Option<Slot> {
        self.taken.borrow().get(owner).map(|taken| taken.slot.clone())
    }

    /// The same for a release that begins, and deletes by name. Of one before it, nobody knows where its message is.
    pub fn to_release(&self, owner: &Owner) -> Option<Slot> {
        let was_leaving = std::mem::replace(&mut self.taken.borrow_mut().get_mut(owner)?.is_leaving, true);
        if was_leaving {
            self.spoil(owner);
        }
        self.of(owner)
    }

    /// Nobody else is to get the slot of this ask.
    pub fn spoil(&self, owner: &Owner) {
        if let Some(taken) = self.taken.borrow().get(owner) {
            self.floor.update(|floor| floor.max(taken.number + 1));
        }
    }

    /// The same for all asks that there are.
    pub fn spoil_all(&self) {
        self.taken.borrow().keys().for_each(|owner| self.spoil(owner));
    }

    /// The ask is over, and will not ask again.
    pub fn leave(&self, owner: &Owner) {
        let mut locks = self.locks.borrow_mut();
        if let Some(Grant { id, number, .. }) = self.taken.borrow_mut().remove(owner)
            && let Some(numbers) = locks.get_mut(&id)
        {
            numbers.free.insert(number);
            numbers.asks -= 1;
            if numbers.asks == 0 {
                locks.remove(&id);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ipc_mutex_backend::Attempt;
    use ipc_mutex_core::lease::LeaseConfig;
    use ipc_mutex_core::mode::Mode;
    use std::time::Duration;

    fn ask(id: &str, owner: impl ToString) -> LockRequest {
        let (ttl, renew_every) = (Duration::from_secs(2), Duration::from_secs(1));
        let owner = Owner(owner.to_string().into());
        LockRequest::new(
            id.into(),
            owner,
            Mode::Shared,
            Attempt::Wait,
            LeaseConfig { ttl, renew_every },
        )
    }

    #[test]
    fn a_slot_is_used_again_unless_a_release_may_still_arrive() {
        for (releases, is_used_again) in [(0, true), (1, true), (2, false)] {
            for has_company in [false, true] {
                let (slots, first) = (Slots::default(), ask("x", "first"));
                let slot = slots.take(&first);
                let company = has_company.then(|| slots.take(&ask("x", "other")).0);
                (0..releases).for_each(|_| drop(slots.to_release(&first.owner)));
                slots.leave(&first.owner);
                let next = slots.take(&ask("x", "next"));
                assert_eq!(next.0 == slot.0, is_used_again);
                assert_ne!(Some(next.0), company);
            }
        }
    }

    #[test]
    fn the_slots_of_a_lock_are_next_to_each_other_whatever_was_before_and_beside_them() {
        let slots = Slots::default();
        for number in 0..300 {
            slots.take(&ask("other", format!("other{number}")));
            let passing = ask("x", format!("passing{number}"));
            slots.take(&passing);
            slots.leave(&passing.owner);
            assert_eq!(*slots.take(&ask("x", number)).0, format!("other0-{number:04x}"));
        }
        (0..300).for_each(|number| slots.leave(&ask("x", number).owner));
        assert_eq!(slots.locks.borrow().len(), 1);
    }
}
