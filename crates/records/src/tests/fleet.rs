//! What befalls a fleet. `scripts/faults/rust.mjs` names the faults that these scenarios catch.

use super::world::{Check, MODELS, Model, NEAR, Options, Process, World, millis, secs, within};
use crate::format::Heartbeat;
use crate::store::Space;
use futures_util::future::join_all;
use ipc_mutex_backend::{Attempt, Backend, Event, Extent, LockRequest};
use ipc_mutex_core::clock;
use ipc_mutex_core::mode::{Mode, Permits};
use std::rc::Rc;
use std::time::Duration;

fn release(world: &World, process: &Rc<Process>, hold: Rc<LockRequest>) {
    world.run(process, async move |process| process.release(&hold).await);
}

#[test]
fn the_first_living_waiter_enters_within_three_seconds_however_many_were_killed() {
    for model in MODELS {
        // After a minute, waiters poll only once a second.
        for (killed, waited) in [(1, secs(1)), (1, secs(60)), (3, secs(1)), (3, secs(60)), (12, secs(2))] {
            let world = World::new(model);
            let holder = world.start(NEAR);
            let hold = world.run(&holder, async |holder| holder.lock("a").await);
            let mut line = Vec::from_iter((0..killed + 3).map(|_| {
                let process = world.start(NEAR);
                let waiter = process.spawn(async |process| process.lock("a").await);
                world.pass(millis(70)).unwrap();
                (process, waiter)
            }));
            world.pass(waited).unwrap();
            line.drain(..killed)
                .for_each(|(process, _)| process.link.machine.crash());
            release(&world, &holder, hold);
            // The living keep their order, and the dead delay only the first of them.
            for ((process, waiter), limit) in line.into_iter().zip([secs(3), millis(1100), millis(1100)]) {
                release(&world, &process, world.finish(limit, waiter).unwrap());
            }
        }
    }
}

#[test]
fn a_try_passes_over_a_killed_waiter() {
    let world = World::new(Model::Table);
    let (holder, waiter) = (world.start(NEAR), world.start(NEAR));
    let hold = world.run(&holder, async |holder| holder.lock("a").await);
    waiter.spawn(async |process| process.lock("a").await);
    world.pass(millis(100)).unwrap();
    waiter.link.machine.crash();
    release(&world, &holder, hold);
    world.pass(secs(4)).unwrap();
    let is_free = world.run(&world.start(NEAR), async |process| {
        process.is_free("a", Mode::Exclusive).await
    });
    assert!(is_free, "busy");
}

#[test]
fn a_waiter_that_was_passed_over_keeps_its_place_and_is_not_passed_over_again() {
    for world in MODELS.map(World::new) {
        let [holder, slow, second, third] = [(); 4].map(|()| world.start(NEAR));
        let hold = world.run(&holder, async |holder| holder.lock("a").await);
        let [of_slow, of_second, of_third] = [&slow, &second, &third].map(|process| {
            let waiter = process.spawn(async |process| process.lock("a").await);
            world.pass(millis(100)).unwrap();
            waiter
        });
        slow.link.machine.pause(secs(3));
        release(&world, &holder, hold);
        let hold = world.finish(secs(3), of_second).unwrap();
        world.pass(secs(3)).unwrap();
        slow.link.machine.pause(secs(3));
        release(&world, &second, hold);
        world.finish(secs(4), of_slow).unwrap();
        assert!(!of_third.is_finished());
    }
}

#[test]
fn a_semaphore_keeps_half_of_its_pace_when_a_waiting_process_is_killed() {
    const PERMITS: Mode = Mode::Permits(Permits::new(1, 4).unwrap());
    let work = async |process: &Process| loop {
        let hold = process.hold("pool", PERMITS).await;
        clock::sleep(millis(50)).await;
        process.release(&hold).await;
    };
    for model in MODELS {
        let world = World::new(model);
        for process in [(); 3].map(|()| world.start(NEAR)) {
            process.spawn(async move |process| join_all((0..4).map(|_| work(process))).await);
        }
        world.pass(secs(3)).unwrap();
        let (before, victim) = (world.history.grants().len(), world.start(NEAR));
        victim.spawn(async move |process| join_all((0..4).map(|_| work(process))).await);
        while !world.history.waits(&victim.engine.session.id()) {
            world.pass(millis(1)).unwrap();
        }
        victim.link.machine.crash();
        world.pass(secs(6)).unwrap();
        let after = world.history.grants().len() - before;
        assert!(after >= before, "{before} grants, then {after}");
    }
}

#[test]
fn a_standby_does_not_believe_a_step_of_the_clock() {
    // The first step precedes the leader's first heartbeat. The others follow a renewal.
    for (model, after) in [(Model::Table, 1000), (Model::Table, 6800), (Model::Revisions, 10_200)] {
        let world = World::new(model);
        let leader = world.start(NEAR);
        world.run(&leader, async |leader| leader.lock("a").await);
        let waiter = world.start(NEAR).spawn(async |standby| standby.lock("a").await);
        world.pass(millis(after)).unwrap();
        world.server.step(secs(25));
        world.pass(secs(30)).unwrap();
        assert!(!waiter.is_finished(), "two leaders");
        leader.link.machine.crash();
        world.finish(secs(14), waiter).unwrap();
    }
}

/// A process holds "a" for `held`. Then the clock jumps, and a new process, which cannot know that, seals the heartbeat by a query.
fn sealed_by_mistake(held: Duration) -> (World, Rc<Process>, Rc<Process>) {
    let world = World::new(Model::Table);
    world.history.only.set(Some(Check::Exclusion));
    let (owner, observer) = (world.start(NEAR), world.start(NEAR));
    world.run(&owner, async |owner| owner.lock("a").await);
    world.pass(held).unwrap();
    world.server.step(secs(15));
    let snapshot = world.run(&observer, async |observer| {
        observer.engine.query("a".into(), Extent::Everybody).await
    });
    assert!(snapshot.unwrap().is_empty());
    (world, owner, observer)
}

#[test]
fn a_seal_ends_the_holds_of_its_owner() {
    let (world, owner, _) = sealed_by_mistake(secs(4));
    world.pass(NEAR.ttl / 3).unwrap();
    let events = owner.events.take();
    let is_told = matches!(&events[..], [Event::Lost { error, .. }] if error.message.contains("expired"));
    assert!(is_told, "{events:?}");
}

#[test]
fn an_observer_forgets_a_seal_that_the_owner_has_not_seen() {
    let (world, _, observer) = sealed_by_mistake(secs(1));
    world.pass(secs(5)).unwrap();
    let trying = observer.spawn(async |observer| observer.is_free("a", Mode::Exclusive).await);
    assert!(!world.finish(secs(1), trying).unwrap(), "two holders");
}

#[test]
fn an_observer_forgets_a_seal_that_the_owner_has_overwritten() {
    let (world, owner, observer) = sealed_by_mistake(secs(4));
    // The seal is gone, so the owner keeps its hold.
    let (key, renewed) = (
        Space::Beat.key(owner.engine.session.id()),
        Heartbeat::new(NEAR.ttl, 1, &[1]),
    );
    world.server.set(&key, Some(renewed.encode()));
    world.pass(secs(5)).unwrap();
    let trying = observer.spawn(async |observer| observer.is_free("a", Mode::Exclusive).await);
    assert!(!world.finish(secs(1), trying).unwrap(), "two holders");
}

/// The first steps of `once()`. Returns whether the job would run.
async fn claim_job(process: &Process) -> bool {
    let request = Rc::into_inner(process.request("job", Mode::Exclusive, Attempt::Try)).unwrap();
    process.acquire(&Rc::new(request.for_job(true))).await
}

#[test]
fn a_job_waits_for_an_overdue_holder_to_be_sealed() {
    for model in MODELS {
        // With and without a heartbeat.
        for held in [secs(1), secs(4)] {
            let world = World::new(model);
            world.run(&world.start(NEAR), async |holder| holder.lock("job").await);
            world.pass(held).unwrap();
            world.crash_all();
            world.pass(secs(7)).unwrap();
            let next = world.start(NEAR);
            let trying = next.spawn(async |process| process.is_free("job", Mode::Exclusive).await);
            assert_eq!(world.finish(millis(20), trying), Ok(false), "other tries do not wait");
            let job = next.spawn(claim_job);
            assert!(world.finish(NEAR.ttl, job).unwrap(), "running");
        }
    }
}

#[test]
fn a_job_is_running_at_once_if_its_holder_renews_and_else_when_the_heartbeat_moves() {
    for world in MODELS.map(World::new) {
        let holder = world.start(NEAR);
        world.run(&holder, async |holder| holder.lock("job").await);
        world.pass(secs(7)).unwrap();
        assert_eq!(world.finish(millis(20), world.start(NEAR).spawn(claim_job)), Ok(false));
        holder.link.machine.pause(secs(7));
        world.pass(secs(6)).unwrap();
        let job = world.start(NEAR).spawn(claim_job);
        world.pass(millis(900)).unwrap();
        assert!(!job.is_finished());
        assert_eq!(world.finish(secs(4), job), Ok(false));
    }
}

#[test]
fn a_locked_row_stops_no_other_name() {
    let world = World::new(Model::Table);
    let process = world.start(NEAR);
    process.spawn(async |process| {
        for order in 0..u32::MAX {
            process.release(&process.lock(&format!("order-{order}")).await).await;
            clock::sleep(millis(20)).await;
        }
    });
    world.pass(secs(2)).unwrap();
    let before = world.history.grants().len();
    world.server.locked.borrow_mut().insert(Space::Lock.key("a"));
    let waiter = process.spawn(async |process| process.lock("a").await);
    world.pass(secs(8)).unwrap();
    let after = world.history.grants().len() - before;
    assert!(after > before * 3, "{before} grants, then {after}");
    let error = world.run(&process, async |process| {
        let request = process.request("a", Mode::Exclusive, Attempt::Try);
        process.engine.acquire(request).await.unwrap_err()
    });
    assert!(format!("{error:?}").contains("blocks the row of lock"), "{error:?}");
    world.server.locked.take();
    world.finish(secs(1), waiter).unwrap();
}

#[test]
fn an_idle_process_is_silent_and_closes_its_connections_but_purges_when_it_is_used() {
    for ttl in [secs(1), secs(10), secs(90)] {
        let world = World::new(Model::Table);
        let process = world.start(Options { ttl, ..NEAR });
        let link = &process.link;
        for _ in 0..3 {
            world.run(&process, async |process| {
                let hold = process.lock("a").await;
                assert!(process.link.is_renewal_open.get());
                clock::sleep(secs(31)).await;
                process.release(&hold).await;
            });
            world.pass(secs(10)).unwrap();
            link.counts.round_trips.take();
            world.pass(secs(700)).unwrap();
            assert!(
                link.counts.round_trips.get() == 0 && !link.is_renewal_open.get(),
                "awake"
            );
            assert!(world.server.keys().is_empty(), "{:?}", world.server.keys());
        }
        link.counts.purges.take();
        world.run(&process, async |process| process.is_free("a", Mode::Shared).await);
        world.pass(secs(10)).unwrap();
        assert!(link.counts.purges.get() > 0, "no purge");
    }
}

#[test]
fn a_throttled_theft_is_repeated_only_while_its_caller_waits() {
    for (patience, steals) in [(secs(2), true), (millis(100), false)] {
        let world = World::new(Model::Kubernetes);
        let hold = world.run(&world.start(NEAR), async |holder| holder.lock("a").await);
        world.run(&world.start(NEAR), async move |thief| {
            // The theft is then planned on the holder's record.
            assert!(!thief.is_free("a", Mode::Exclusive).await);
            thief.link.faults.throttled_until.set(millis(500));
            let theft = thief.request("a", Mode::Exclusive, Attempt::Steal);
            assert_eq!(within(patience, thief.acquire(&theft)).await.is_some(), steals);
            thief.release(&theft).await;
        });
        assert_eq!(world.history.was_robbed(&hold), steals);
    }
}
