//! More requests than one record or one write can take. The link checks each body's size, and the history each token.

use super::world::{MODELS, Model, NEAR, Setup, World, millis, secs};
use crate::format::GRANTS_PER_WRITE;
use futures_util::future::{FutureExt, join, join_all};
use ipc_mutex_backend::{Attempt, Backend, Extent};
use ipc_mutex_core::clock;
use ipc_mutex_core::mode::Mode;

#[test]
fn a_full_record_admits_a_thief_and_later_all_who_wait_outside() {
    for model in MODELS {
        let world = World::new(Setup {
            max_bytes: 1000,
            ..model.into()
        });
        world.run(&world.start(NEAR), async |holder| holder.lock("a").await);
        let waiters = [(); 3].map(|()| {
            world.start(NEAR).spawn(async |process| {
                join_all((0..8).map(async |_| process.release(&process.lock("a").await).await)).await;
            })
        });
        world.run(&world.start(NEAR), async |thief| {
            clock::sleep(millis(100)).await;
            let queued = thief
                .engine
                .query("a".into(), Extent::Everybody)
                .await
                .unwrap()
                .pending
                .len();
            assert!((1..8).contains(&queued), "{queued}");
            assert!(!thief.is_free("a", Mode::Exclusive).await);
            let theft = thief.request("a", Mode::Exclusive, Attempt::Steal);
            assert!(thief.acquire(&theft).await);
            thief.release(&theft).await;
        });
        waiters
            .into_iter()
            .for_each(|task| world.finish(secs(2), task).unwrap());
        assert_eq!(world.history.grants().len(), 2 + 3 * 8);
    }
}

/// A world whose records take about 25 entries, and in which a process has asked for `count` shared holds.
fn with_readers(count: usize) -> World {
    let world = World::new(Setup {
        max_bytes: 4000,
        ..Model::Table.into()
    });
    let process = world.start(NEAR);
    for _ in 0..count {
        process.spawn(async |process| process.hold("a", Mode::Shared).await);
    }
    world.pass(millis(100)).unwrap();
    world
}

#[test]
fn a_try_wins_a_record_that_is_full_of_the_dead() {
    let world = with_readers(40);
    world.crash_all();
    world.pass(secs(60)).unwrap();
    assert!(world.run(&world.start(NEAR), async |process| {
        process.is_free("a", Mode::Shared).await
    }));
}

#[test]
fn a_record_keeps_its_limit_when_waiters_follow_a_theft_from_many() {
    let world = with_readers(20);
    world.run(&world.start(NEAR), async |process| {
        let theft = process.request("a", Mode::Exclusive, Attempt::Steal);
        assert!(process.acquire(&theft).await);
        let waiters = join_all((0..20).map(async |_| process.release(&process.lock("a").await).await));
        join(waiters, clock::sleep(millis(100)).then(|()| process.release(&theft))).await;
    });
    assert_eq!(world.history.grants().len(), 20 + 1 + 20);
}

#[test]
fn more_readers_than_one_write_has_tokens_all_enter() {
    const READERS: usize = GRANTS_PER_WRITE + 6;
    for is_behind_writer in [false, true] {
        let world = World::new(Model::Revisions);
        let writer = world.start(NEAR);
        let hold = is_behind_writer.then(|| world.run(&writer, async |writer| writer.lock("a").await));
        let readers = world
            .start(NEAR)
            .spawn(async |process| join_all((0..READERS).map(|_| process.hold("a", Mode::Shared))).await);
        if let Some(hold) = hold {
            world.pass(millis(100)).unwrap();
            world.run(&writer, async move |writer| writer.release(&hold).await);
        }
        world.finish(millis(100), readers).unwrap();
        world.run(&writer, async |latecomer| latecomer.hold("a", Mode::Shared).await);
        assert_eq!(
            world.history.grants().len(),
            READERS + 1 + usize::from(is_behind_writer)
        );
    }
}
