//! A survey finds marks, locks, runs and reservations in one pass over a store's keys. In a store without an index, listing each kind would take a pass.

use ipc_mutex_core::mark::Listed;
use ipc_mutex_core::mode::SEMAPHORE;
use std::collections::BTreeSet;

/// What a survey looks for. It reads no other key, because the user's permissions may cover one prefix only.
#[derive(Debug, Clone)]
pub struct Scope {
    /// An id must begin with one of these.
    pub prefixes: Vec<String>,
    pub reads_marks: bool,
}

impl Scope {
    pub fn includes(&self, id: &str) -> bool {
        let id = id.strip_prefix(SEMAPHORE).unwrap_or(id);
        self.prefixes.iter().any(|prefix| id.starts_with(prefix))
    }
}

/// What a survey has found: the marks, and only the ids of locks, runs and reservations.
#[derive(Debug, Clone, Default)]
pub struct Survey {
    pub marks: Vec<Listed>,
    pub locks: BTreeSet<String>,
    pub runs: BTreeSet<String>,
    pub reservations: BTreeSet<String>,
}
