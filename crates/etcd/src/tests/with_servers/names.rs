//! The names of keys.

use crate::mutex::keys::{Keys, Part, part_of};
use ipc_mutex_admission::slots::Slot;
use ipc_mutex_backend::Owner;
use ipc_mutex_core::mode::Mode;

#[test]
fn a_key_tells_its_lock() {
    let (owner, slot) = (Owner("p-1".into()), Slot("p-1".into()));
    for id in ["a", "a-queue", "a-lock", "a-readers", "-", "a%2F"] {
        let keys = Keys::new(id);
        assert_eq!(part_of(&keys.main), Some((id, Part::Main)));
        assert_eq!(part_of(&keys.place(&slot, Mode::Shared)), Some((id, Part::Place)));
        assert_eq!(part_of(&keys.reader(&slot)), Some((id, Part::Reader)));
        for other in [&keys.gap, &keys.tombstone(&owner)] {
            assert_eq!(part_of(other), None, "{other}");
        }
    }
}

#[test]
fn no_lock_reaches_into_the_keys_of_another() {
    let ids = ["a", "a-queue", "a-lock", "a-readers", "a-queue-x", "", "a%2F"];
    let (owner, slot) = (Owner("p-1".into()), Slot("p-1".into()));
    for one in ids {
        for other in ids.into_iter().filter(|other| *other != one) {
            let one = Keys::new(one);
            let other = Keys::new(other);
            for prefix in [&one.queue, &one.readers, &one.tombstone(&Owner("".into()))] {
                for key in [
                    &other.main,
                    &other.gap,
                    &other.place(&slot, Mode::Shared),
                    &other.reader(&slot),
                    &other.tombstone(&owner),
                ] {
                    assert!(!key.starts_with(&**prefix), "{key} lies under {prefix}");
                }
            }
        }
    }
}
