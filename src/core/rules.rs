//! Who may hold a lock: strictly first come, first served. Every lock table asks here, wherever it stores its locks.
//!
//! - An exclusive hold is alone; shared holds are together.
//! - A request is granted at once if nobody waits and the holders permit it; else it waits behind all others. So a
//!   waiting exclusive request holds back later shared ones, and nobody starves.
//! - Whenever somebody leaves, the first in the queue is granted if the holders permit it, then the next, and so on: one
//!   exclusive request, or the whole run of shared ones at the head.

use super::mode::Mode;

/// One lock as a table stores it: on the heap, or in a mapped file with an undo log.
pub trait Storage {
    /// What the table knows a request by.
    type Request;
    /// Why the storage cannot be read.
    type Fault;

    /// How the lock is held, if it is.
    fn held(&self) -> Result<Option<Mode>, Self::Fault>;

    /// The head of the queue, if anybody waits.
    fn first_waiter(&self) -> Result<Option<(Self::Request, Mode)>, Self::Fault>;
}

/// Whether a new request of this mode may hold the lock at once.
#[inline]
pub fn admits<S: Storage>(lock: &S, mode: Mode) -> Result<bool, S::Fault> {
    Ok(lock.first_waiter()?.is_none() && permits(lock.held()?, mode))
}

/// The waiter that is to be granted now. After anybody has left, a table grants until there is none.
#[inline]
pub fn next_holder<S: Storage>(lock: &S) -> Result<Option<S::Request>, S::Fault> {
    Ok(match lock.first_waiter()? {
        Some((request, mode)) if permits(lock.held()?, mode) => Some(request),
        _ => None,
    })
}

fn permits(held: Option<Mode>, mode: Mode) -> bool {
    held.is_none_or(|held| match (held, mode) {
        (Mode::Shared, Mode::Shared) => true,
        (Mode::Exclusive, _) | (_, Mode::Exclusive) => false,
    })
}
