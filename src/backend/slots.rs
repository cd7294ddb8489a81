//! The names of places in a queue and of readers' keys, which one ask after another uses.
//!
//! etcd keeps a deleted key until a compaction, Consul for a quarter of an hour, and both go through it for every range that it lies in. With a new name
//! for each ask, a lock would grow slower with every waiter and reader that it had.
//!
//! An ask has one slot for all its life. It passes that on only if the server has no key of it, and nothing can arrive that writes or deletes one.

use super::Owner;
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
    is_leaving: bool,
    is_spoiled: bool,
}

impl Slots {
    /// That of this ask, from now until it has [left](Self::leave) for good.
    pub fn take(&self, owner: &Owner) -> Slot {
        let mut all = self.taken.borrow_mut();
        let taken = all.entry(owner.clone()).or_insert_with(|| Taken {
            slot: self.free.borrow_mut().pop().unwrap_or_else(|| Slot(owner.0.clone())),
            is_leaving: false,
            is_spoiled: false,
        });
        taken.slot.clone()
    }

    /// `None` if the ask has left.
    pub fn of(&self, owner: &Owner) -> Option<Slot> {
        self.taken.borrow().get(owner).map(|taken| taken.slot.clone())
    }

    /// The same for a release that begins, and deletes by name. Of one before it, nobody knows where its message is.
    pub fn to_release(&self, owner: &Owner) -> Option<Slot> {
        let mut all = self.taken.borrow_mut();
        let taken = all.get_mut(owner)?;
        taken.is_spoiled |= std::mem::replace(&mut taken.is_leaving, true);
        Some(taken.slot.clone())
    }

    /// Nobody else is to get the slot of this ask.
    pub fn spoil(&self, owner: &Owner) {
        if let Some(taken) = self.taken.borrow_mut().get_mut(owner) {
            taken.is_spoiled = true;
        }
    }

    /// The same for all asks that there are.
    pub fn spoil_all(&self) {
        for taken in self.taken.borrow_mut().values_mut() {
            taken.is_spoiled = true;
        }
    }

    /// The ask is over, and will not ask again.
    pub fn leave(&self, owner: &Owner) {
        let taken = self.taken.borrow_mut().remove(owner);
        let clean = taken.filter(|taken| !taken.is_spoiled);
        self.free.borrow_mut().extend(clean.map(|taken| taken.slot));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_is_used_again_unless_a_release_may_still_arrive() {
        let [first, next] = ["first", "next"].map(|name| Owner(name.into()));
        for (releases, expected) in [(0, &first), (1, &first), (2, &next)] {
            let slots = Slots::default();
            slots.take(&first);
            (0..releases).for_each(|_| drop(slots.to_release(&first)));
            slots.leave(&first);
            assert_eq!(slots.take(&next).0, expected.0);
        }
    }
}
