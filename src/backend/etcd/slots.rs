//! The names of places and of readers' keys, which one ask after another uses.
//!
//! etcd keeps a deleted key in its index until a compaction, and goes through it for every range that it lies in. With a new name for each ask, a
//! lock would grow slower with every waiter and reader that it ever had.
//!
//! A release deletes these keys by name, so a slot is used again only if no copy of a release can still arrive. Whatever else may come late is bound to
//! a create revision, or to a tombstone, which has the owner's own name.

use crate::backend::Owner;
use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;

/// Named after the owner that had it first, and so unique among all processes.
#[derive(Debug, Clone)]
pub struct Slot(pub Arc<str>);

#[derive(Default)]
pub struct Slots {
    taken: RefCell<HashMap<Owner, Taken>>,
    /// The last one is used first, so that those of a past crowd stay untouched.
    free: RefCell<Vec<Slot>>,
}

struct Taken {
    slot: Slot,
    /// How many have begun. Of one that was cut off, nobody knows where its message is.
    releases: usize,
}

impl Slots {
    /// That of this ask, from now until it has [left](Self::leave).
    pub fn take(&self, owner: &Owner) -> Slot {
        let mut all = self.taken.borrow_mut();
        let taken = all.entry(owner.clone()).or_insert_with(|| Taken {
            slot: self.free.borrow_mut().pop().unwrap_or_else(|| Slot(owner.0.clone())),
            releases: 0,
        });
        taken.slot.clone()
    }

    /// `None` if the ask has left.
    pub fn of(&self, owner: &Owner) -> Option<Slot> {
        self.taken.borrow().get(owner).map(|taken| taken.slot.clone())
    }

    /// The same for a release that begins.
    pub fn to_release(&self, owner: &Owner) -> Option<Slot> {
        self.taken.borrow_mut().get_mut(owner)?.releases += 1;
        self.of(owner)
    }

    /// The server has no key of the ask. `was_repeated`: a message of its release was sent more than once.
    pub fn leave(&self, owner: &Owner, was_repeated: bool) {
        let taken = self.taken.borrow_mut().remove(owner);
        let clean = taken.filter(|taken| taken.releases <= 1 && !was_repeated);
        self.free.borrow_mut().extend(clean.map(|taken| taken.slot));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_is_used_again_unless_a_release_may_still_arrive() {
        let [first, next] = ["first", "next"].map(|name| Owner(name.into()));
        for (releases, was_repeated, expected) in [
            (0, false, &first),
            (1, false, &first),
            (1, true, &next),
            (2, false, &next),
        ] {
            let slots = Slots::default();
            slots.take(&first);
            (0..releases).for_each(|_| drop(slots.to_release(&first)));
            slots.leave(&first, was_repeated);
            assert_eq!(slots.take(&next).0, expected.0);
        }
    }
}
