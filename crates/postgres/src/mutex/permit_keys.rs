//! The advisory locks that make up one semaphore: a *slot* for each permit, the *turnstile* for waiters, and a *badge* for each hold.

use super::key::{Key, Locator};
use ipc_mutex_core::mode::Permits;
use sha2::{Digest, Sha256};

/// `base` is the first 64 bits of the SHA-256 of a semaphore's id, with the last ten cleared. Slot `n`, from 1 on, has the key `base + n`.
#[derive(Debug, Clone, Copy)]
pub struct PermitKeys {
    pub base: i64,
}

impl PermitKeys {
    pub fn of(id: &str) -> Self {
        let hash = Sha256::digest(id);
        Self {
            base: i64::from_be_bytes(std::array::from_fn(|at| hash[at])) & !0x3ff,
        }
    }

    /// The first waiter holds this lock, and the others wait for it.
    pub fn turnstile(self) -> Key {
        Key::Big(self.base)
    }

    /// The lock that shows one hold in `pg_locks`. `slot` is one of the hold's slots, so no other hold has the same badge.
    pub fn badge(self, slot: i32, permits: Permits) -> Key {
        Key::Pair(
            (self.base >> 32) as i32,
            slot << Permits::BITS | permits.to_bits().cast_signed(),
        )
    }

    /// The badge of this semaphore that a row of `pg_locks` is about.
    pub fn read_badge(self, locator: Locator) -> Option<(Key, Permits)> {
        let bits = u32::try_from(locator.1).ok()?;
        let permits = Permits::from_bits(bits % (1 << Permits::BITS))?;
        let badge = self.badge((bits >> Permits::BITS).cast_signed(), permits);
        (badge.locator() == locator).then_some((badge, permits))
    }
}
