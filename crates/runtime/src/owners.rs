//! The names by which a server knows requests: `<process>-<number>-<mutex>`.
//!
//! A server treats two requests with the same name as one request. Processes that were restored from one memory image count the same numbers. They also
//! have the same `<process>` if the server was connected when the image was taken. So each mutex draws a random `<mutex>` when it opens.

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

    /// The name of request `number`. The runtime and the express lane count separately, so the prefix `counter` keeps their names apart.
    /// Names with the same prefix and length sort by their numbers.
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
