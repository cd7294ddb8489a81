//! Which failed reads are repeated.

use super::world::{World, run};
use crate::query::repeat_if_cut;
use ipc_mutex_core::error::{Error, Kind};
use std::cell::Cell;
use std::time::Duration;
use tokio::time::sleep;

/// How often a read is sent that always fails with `kind` after `delay`.
async fn attempts(world: &World, kind: Kind, delay: Duration) -> u32 {
    let count = Cell::new(0);
    let read = || async {
        count.update(|count| count + 1);
        sleep(delay).await;
        Err::<(), _>(Error::new(kind, "failed"))
    };
    assert_eq!(repeat_if_cut(&world.entry, read).await.unwrap_err().kind, kind);
    count.get()
}

#[test]
fn a_read_is_repeated_once_after_a_cut_but_not_after_a_refusal_or_a_close() {
    run("connect_timeout=600", |world| async move {
        assert_eq!(attempts(&world, Kind::Connect, Duration::ZERO).await, 2);
        assert_eq!(attempts(&world, Kind::Server, Duration::ZERO).await, 1);
        world.entry.health.close();
        assert_eq!(attempts(&world, Kind::Connect, Duration::ZERO).await, 1);
    });
}

#[test]
fn a_read_does_not_wait_twice_for_a_silent_server() {
    run("connect_timeout=1", |world| async move {
        assert_eq!(attempts(&world, Kind::Connect, world.entry.timeout() / 2).await, 1);
    });
}
