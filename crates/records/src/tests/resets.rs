//! A heartbeat that is missing before its time: the store was emptied, or another process has sealed it after a step of the clock.

use super::world::{Check, MODELS, Model, NEAR, Process, World, millis, secs};
use crate::store::Space;
use ipc_mutex_backend::{Backend, Event, Extent, LockRequest};
use ipc_mutex_core::clock;
use ipc_mutex_core::mode::Mode;
use std::rc::Rc;

/// A process that has a heartbeat, and holds nothing.
fn used_before(world: &World) -> Rc<Process> {
    let process = world.start(NEAR);
    world.run(&process, async |process| {
        let hold = process.lock("earlier").await;
        clock::sleep(secs(4)).await;
        process.release(&hold).await;
    });
    assert_eq!(world.server.keys(), [Space::Beat.key(process.engine.session.id())]);
    process
}

fn lasts(world: &World, owner: &Rc<Process>, hold: Rc<LockRequest>) -> bool {
    world.pass(NEAR.ttl * 2).unwrap();
    world.run(owner, async move |_| hold.lease.is_valid(clock::now()))
}

#[test]
fn holds_that_begin_after_a_reset_last() {
    for world in MODELS.map(World::new) {
        let owner = used_before(&world);
        world.server.truncate();
        let holds = [("a", Mode::Exclusive), ("b", Mode::Shared), ("b", Mode::Shared)]
            .map(|(name, mode)| world.run(&owner, async move |owner| owner.hold(name, mode).await));
        let waiter = world.start(NEAR).spawn(async |process| process.lock("a").await);
        assert_eq!(holds.map(|hold| lasts(&world, &owner, hold)), [true; 3]);
        assert!(!waiter.is_finished());
    }
}

#[test]
fn a_hold_from_before_a_reset_is_lost() {
    let world = World::new(Model::Table);
    let owner = used_before(&world);
    world.run(&owner, async |owner| owner.lock("a").await);
    world.server.truncate();
    world.pass(NEAR.ttl / 3).unwrap();
    assert!(matches!(owner.events.take()[..], [Event::Lost { .. }]));
}

#[test]
fn after_a_wrong_seal_and_a_renewal_either_the_owner_or_the_observer_holds() {
    // The observer tries the lock at each step of the renewal, and still relies on its seal.
    let outcomes = Vec::from_iter((0..14).map(|delay| {
        let world = World::new(Model::Table);
        world.history.only.set(Some(Check::Tokens));
        let (owner, observer) = (used_before(&world), world.start(NEAR));
        let hold = world.run(&owner, async |owner| owner.lock("a").await);
        world.server.step(secs(15));
        let snapshot = world.run(&observer, async |observer| {
            observer.engine.query("a".into(), Extent::Everybody).await
        });
        assert!(snapshot.unwrap().is_empty());
        let trying = observer.spawn(async move |observer| {
            clock::sleep(millis(delay)).await;
            observer.is_free("a", Mode::Exclusive).await
        });
        let holds = vec![hold.clone()];
        world.run(&owner, async |owner| owner.engine.renew(holds).await.unwrap());
        let is_lost = !owner.events.take().is_empty();
        assert_eq!(world.finish(secs(1), trying), Ok(is_lost), "after {delay} ms");
        assert_eq!(lasts(&world, &owner, hold), !is_lost);
        is_lost
    }));
    assert!(outcomes.contains(&true) && outcomes.contains(&false));
}

#[test]
fn a_hold_is_lost_if_its_new_ticket_cannot_be_written() {
    let world = World::new(Model::Table);
    let owner = used_before(&world);
    world.server.truncate();
    world.run(&owner, async |owner| owner.lock("a").await);
    world.server.locked.borrow_mut().insert(Space::Lock.key("a"));
    world.pass(NEAR.ttl / 3).unwrap();
    assert!(matches!(owner.events.take()[..], [Event::Lost { .. }]));
}
