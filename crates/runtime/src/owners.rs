//! The names by which a server knows requests: `<process>-<number>-<mutex>`.
//!
//! A server takes two requests with one name for the same. Processes that were restored from one memory image have the same numbers, and the same
//! `<process>` if the server was connected in the image. So each mutex draws a random part of its own when it opens.

use ipc_mutex_backend::{Identity, Owner, random_word};
use std::fmt::Write;
use std::sync::Arc;

/// Names the requests of one open mutex.
#[derive(Clone)]
pub struct Owners {
    pub identity: Arc<Identity>,
    mutex: u64,
}

impl Owners {
    pub fn new(identity: Arc<Identity>) -> Self {
        Self {
            identity,
            mutex: random_word(),
        }
    }

    /// `counter` tells whose number it is. Names of one counter and one length sort by their numbers.
    pub fn numbered(&self, counter: &str, number: u64) -> Owner {
        let instance = &self.identity.instance;
        // `format!` would grow its text twice.
        let mut text = String::with_capacity(instance.len() + 35);
        let _ = write!(text, "{instance}-{counter}{number:x}-{:016x}", self.mutex);
        Owner(text.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ipc_mutex_core::clock;
    use ipc_mutex_core::time::Moment;

    #[test]
    fn names_differ_although_the_clock_stands_still() {
        clock::stop_at(Moment(1));
        let [one, other] = [(); 2].map(|()| Owners::new(Arc::new(Identity::of_this_process("host".into()))));
        assert_ne!(one.identity.instance, other.identity.instance);
        assert_ne!(one.mutex, other.mutex);
    }
}
