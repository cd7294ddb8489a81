//! Mutated replies for the readers of a topology. Nothing here connects.

use super::fault::Peer;
use super::frame;
use ipc_mutex_backend::url::Target;
use ipc_mutex_core::fuzz::fuzz;
use redis::Value;

/// Gives `read` each mutation that is a whole reply. `read` returns `None` for one that it refuses, and must accept some.
pub fn fuzz_replies(corpus: &str, read: impl Fn(&Peer, &Value) -> Option<()>) {
    let Target::Remote(remote) = crate::parse("rpm+redis://h/x").unwrap().target else {
        unreachable!();
    };
    let (peer, mut understood) = (Peer::new(&remote.server), 0);
    fuzz(corpus, 3000, |bytes| {
        if let Ok(Some(length)) = frame::length(bytes)
            && let Ok(reply) = redis::parse_redis_value(&bytes[..length])
            && read(&peer, &reply).is_some()
        {
            understood += 1;
        }
    });
    assert!(understood > 0);
}
