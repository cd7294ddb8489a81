//! What a semaphore adds to shared holds. A request for permits queues like a writer, and holds like a reader.
//!
//! The first waiter reads all holders' keys, and watches their prefix. A request enters only if no such key is newer than those that it has counted.

use super::keys::{Keys, mode_of};
use crate::backend::etcd::client::kv::Pair;
use crate::core::mode::Permits;
use crate::core::rules;
use etcd_client::{Compare, CompareOp, KeyValue};

/// Whether the holders of a semaphore leave room for a request.
#[derive(Debug, Default)]
pub enum Room {
    /// No holder is known.
    #[default]
    Empty,
    /// There is room beside the holders that entered up to this revision.
    Beside(i64),
    /// The pair's key is the prefix of all holders' keys.
    Full(Pair),
}

impl Room {
    pub fn new(wanted: Permits, keys: &Keys, holders: &[KeyValue]) -> Self {
        let weight = |holder: &KeyValue| mode_of(holder.value()).unwrap_or_default().weight();
        let held = holders.iter().map(weight).fold(0, u32::saturating_add);
        match holders.iter().max_by_key(|holder| holder.create_revision()) {
            None => Self::Empty,
            Some(newest) if rules::has_room(held, wanted) => Self::Beside(newest.create_revision()),
            Some(newest) => Self::Full(Pair {
                key: keys.readers.clone(),
                ..newest.into()
            }),
        }
    }

    /// What must change before the request can enter.
    pub fn obstacle(&self) -> Option<&Pair> {
        match self {
            Self::Full(holders) => Some(holders),
            Self::Empty | Self::Beside(_) => None,
        }
    }

    /// The condition under which the request may enter.
    pub fn condition(&self, keys: &Keys) -> Compare {
        match self {
            Self::Beside(newest) => {
                Compare::create_revision(&*keys.readers, CompareOp::Less, newest.saturating_add(1)).with_prefix()
            }
            Self::Empty | Self::Full(_) => keys.nobody_reads(),
        }
    }
}
