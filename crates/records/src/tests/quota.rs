//! The most locks that a process may hold or await.

use super::world::{MODELS, NEAR, Setup, World, secs};
use futures_util::future::{join, join_all};
use ipc_mutex_backend::{AcquireError, Attempt, Backend};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::Kind;
use ipc_mutex_core::mode::Mode;

fn worlds() -> impl Iterator<Item = World> {
    MODELS.into_iter().map(|model| {
        World::new(Setup {
            locks_per_second: 2,
            ..model.into()
        })
    })
}

fn limit(engine: &impl Backend) -> u64 {
    engine.terms().lease.ttl.as_secs() * 2
}

#[test]
fn a_lock_beyond_the_limit_is_refused_at_once_and_the_others_stay_held() {
    for world in worlds() {
        world.run(&world.start(NEAR), async |process| {
            let limit = limit(&*process.engine);
            let holds = join_all((0..limit).map(async |at| process.lock(&at.to_string()).await)).await;
            // The cleanup of a refused request must not make room for the next one.
            for attempt in [Attempt::Wait, Attempt::Try, Attempt::Steal] {
                let (request, asked) = (process.request("more", Mode::Exclusive, attempt), clock::now());
                let Err(AcquireError::Fatal(error)) = process.engine.acquire(request.clone()).await else {
                    panic!("{attempt:?} was not refused")
                };
                assert_eq!((error.kind, clock::now()), (Kind::Server, asked));
                assert!(error.message.contains(&format!("{limit} locks, the limit for ttl=")));
                process.release(&request).await;
            }
            clock::sleep(process.engine.terms().lease.ttl * 2).await;
            assert!(holds.iter().all(|hold| hold.lease.is_valid(clock::now())));
            process.release(&holds[0]).await;
            process.lock("more").await;
        });
    }
}

#[test]
fn requests_for_one_name_count_once_and_are_served_at_the_limit() {
    for world in worlds() {
        world.run(&world.start(NEAR), async |process| {
            let limit = limit(&*process.engine);
            let readers = join_all((0..2 * limit).map(|_| process.hold("0", Mode::Shared))).await;
            join_all((1..limit).map(async |at| process.lock(&at.to_string()).await)).await;
            let (writer, _) = join(
                process.lock("0"),
                join_all(readers.iter().map(|hold| process.release(hold))),
            )
            .await;
            // Another name takes the room between a release and the request that has waited for it.
            process.release(&writer).await;
            join(process.lock("other"), process.lock("0")).await;
        });
    }
}

#[test]
fn a_waiter_counts_and_every_end_of_a_request_makes_room() {
    for world in worlds() {
        let holder = world.start(NEAR);
        let limit = limit(&*holder.engine);
        world.run(&holder, async move |holder| {
            join_all((0..limit).map(async |at| holder.lock(&at.to_string()).await)).await
        });
        world.run(&world.start(NEAR), async move |process| {
            let request = |name: &str| process.request(name, Mode::Exclusive, Attempt::Wait);
            for at in 0..limit {
                assert!(!process.is_free(&at.to_string(), Mode::Exclusive).await);
            }
            let waiters = Vec::from_iter((0..limit).map(|at| request(&at.to_string())));
            tokio::select! {
                _ = join_all(waiters.iter().map(|waiter| process.acquire(waiter))) => panic!("a waiter was granted"),
                () = clock::sleep(secs(1)) => {}
            }
            let answer = process.engine.acquire(request("more")).await;
            assert!(matches!(answer, Err(AcquireError::Fatal(_))));
            process.engine.abandon(&waiters[0]);
            join_all(waiters[1..].iter().map(|waiter| process.release(waiter))).await;
            join_all((0..limit).map(async |at| process.lock(&format!("free {at}")).await)).await;
        });
    }
}
