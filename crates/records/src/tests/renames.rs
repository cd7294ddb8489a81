//! An idle process takes a new id when a mutex opens, so that the copies of one memory image differ.

use super::world::{MODELS, Model, NEAR, World, secs};
use crate::store::Space;
use futures_util::future::join;
use ipc_mutex_backend::Backend;
use ipc_mutex_core::clock;

#[test]
fn a_stored_heartbeat_keeps_no_id_and_is_deleted() {
    for world in MODELS.map(World::new) {
        let process = world.start(NEAR);
        let first = process.engine.session.id();
        world.run(&process, async |process| {
            let hold = process.lock("warm-up").await;
            process.engine.renew(vec![hold.clone()]).await.unwrap();
            process.release(&hold).await;
        });
        assert_eq!(world.server.keys(), [Space::Beat.key(first.clone())]);
        let hold = world.run(&process, async |process| {
            process.engine.expect_locks();
            process.lock("a").await
        });
        let second = process.engine.session.id();
        assert_ne!(second, first);
        world.pass(NEAR.ttl * 2).unwrap();
        assert!(world.server.get(&Space::Beat.key(first)).is_none());
        assert!(world.server.get(&Space::Beat.key(second)).is_some());
        assert!(world.run(&process, async move |_| hold.lease.is_valid(clock::now())));
    }
}

#[test]
fn a_write_under_way_keeps_no_id_and_ends_no_new_ticket() {
    for is_emptied in [false, true] {
        let world = World::new(Model::Table);
        let process = world.start(NEAR);
        let first = process.engine.session.id();
        let ticket = world.run(&process, async |process| {
            let ticket = process.engine.session.tickets.issue();
            process.engine.session.tickets.renew().await.unwrap();
            ticket
        });
        if is_emptied {
            world.server.truncate();
        }
        world.run(&process, async move |process| {
            let tickets = &process.engine.session.tickets;
            let reopen = async {
                clock::sleep(secs(1) / 1_000_000).await;
                drop(ticket);
                process.engine.expect_locks();
                tickets.issue()
            };
            let (renewed, ticket) = join(tickets.renew(), reopen).await;
            assert!(renewed.unwrap() && tickets.renew().await.unwrap());
            assert!(ticket.proven_at().is_some());
        });
        let second = process.engine.session.id();
        assert_ne!(second, first);
        assert_eq!(world.server.keys(), [Space::Beat.key(second)]);
    }
}

#[test]
fn a_holder_keeps_its_id() {
    let world = World::new(Model::Table);
    let process = world.start(NEAR);
    let first = process.engine.session.id();
    world.run(&process, async |process| {
        let _hold = process.lock("a").await;
        process.engine.expect_locks();
    });
    assert_eq!(process.engine.session.id(), first);
}
