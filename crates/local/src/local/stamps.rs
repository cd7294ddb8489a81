//! A *stamp* keeps the fencing token and the start time of a hold *by the word*: one that JavaScript has taken by writing its [`Handle`] into the lock's
//! shared word (see [`super`]). The lock table does not know such a hold, so snapshots read its stamp. No grant depends on a stamp.
//!
//! JavaScript writes a lock's stamp just after it has taken the word for `lock()`. The stamp counts while the handle that it names holds by the word.
//! If another thread takes a snapshot between those two steps, the snapshot shows that handle's previous stamp, or none.

use super::words::{CHUNK, Handle, Slot};
use ipc_mutex_core::ids::Token;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Laid out as in `lib/models/process/stamps.js`.
#[derive(Debug, Default)]
#[repr(C)]
pub struct Stamp {
    /// The holder's [`Handle`], as the bits of an `f64`.
    handle: AtomicU64,
    /// Milliseconds since 1970, as the bits of an `f64`.
    since: AtomicU64,
    /// The fencing token, or 0 if none was drawn.
    token: AtomicU64,
}

/// One stamp for each word of the chunks that JavaScript has asked for.
#[derive(Debug, Default)]
pub(super) struct Stamps(BTreeMap<u32, Arc<[Stamp]>>);

impl Stamps {
    pub(super) fn chunk(&mut self, chunk: u32) -> Arc<[Stamp]> {
        let blank = || (0..CHUNK).map(|_| Stamp::default()).collect();
        self.0.entry(chunk).or_insert_with(blank).clone()
    }

    /// Token and time of the hold that `holder` has by the word at `slot`.
    pub(super) fn read(&self, slot: Slot, holder: Handle) -> Option<(Option<Token>, u64)> {
        let stamp = self.0.get(&slot.chunk)?.get(slot.offset as usize)?;
        let number = |field: &AtomicU64| f64::from_bits(field.load(Ordering::SeqCst)) as u64;
        (number(&stamp.handle) == u64::from(holder.0)).then(|| {
            let token = stamp.token.load(Ordering::SeqCst);
            ((token != 0).then_some(Token(token)), number(&stamp.since))
        })
    }
}
