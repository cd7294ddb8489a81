//! `maxHold` and `extend()`.

use super::world::{granted, rest, run, until};
use ipc_mutex_backend::{MaxHold, Released};
use ipc_mutex_core::clock;
use ipc_mutex_core::mode::Mode;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_limit_counts_from_the_grant_and_anew_from_an_extension() {
    run("connect_timeout=60", |world| async move {
        let hold = world.lock_limited(MaxHold::FromGrant(SECOND));
        world.pass(SECOND);
        world.server.acquire.says(granted(clock::now()));
        assert_eq!(world.answer(hold).await, "granted");
        world.pass(SECOND / 2);
        assert_eq!(world.answer(world.extend(hold, SECOND)).await, "done");
        world.pass(SECOND / 2);
        rest().await;
        assert_eq!(world.told(hold), ["granted"]);
        world.server.release.says(Ok(Released::Freed));
        world.pass(SECOND / 2);
        assert_eq!(
            world.answer(world.extend(hold, SECOND)).await,
            "failed ERR_NOT_ACQUIRED"
        );
        assert_eq!(world.told(hold), ["granted", "lost"]);
    });
}

#[test]
fn the_extension_of_a_stored_limit_renews_that_hold_alone() {
    run("connect_timeout=60", |world| async move {
        world.server.expires_holds.set(true);
        let (hold, _other) = (world.held(Mode::Shared).await, world.held(Mode::Shared).await);
        let extension = world.extend(hold, SECOND);
        until("a renewal", || world.server.renew.count() == 1).await;
        assert_eq!((world.server.renewed().len(), world.told(extension).len()), (1, 0));
        world.server.renew.says(Box::new(|holds| {
            assert_eq!(holds[0].limit.begin_shortening(clock::now()), SECOND);
            holds[0].limit.shortened(clock::now());
            Ok(Vec::new())
        }));
        assert_eq!(world.answer(extension).await, "done");
    });
}

#[test]
fn an_extension_pauses_only_after_an_answer_without_progress() {
    run("connect_timeout=60", |world| async move {
        world.server.expires_holds.set(true);
        let hold = world.held(Mode::Shared).await;
        world.extend(hold, SECOND);
        until("the shortening", || world.server.renew.count() == 1).await;
        let held = world.server.asked(0);
        held.limit.begin_shortening(clock::now());
        let raised = world.extend(hold, 2 * SECOND);
        until("a renewal beside it", || world.server.renew.count() == 2).await;
        held.limit.shortened(clock::now());
        for _ in 0..2 {
            world.server.renew.says(Box::new(|_| Ok(Vec::new())));
        }
        until("a renewal without a pause", || world.server.renew.count() == 3).await;

        world.server.renew.says(Box::new(|_| Ok(Vec::new())));
        rest().await;
        assert_eq!((world.server.renew.count(), world.told(raised).len()), (3, 0));
    });
}

#[test]
fn a_hold_is_judged_by_the_moment_at_which_its_release_was_called() {
    const LATE: Duration = Duration::from_secs(2);
    // How late the runtime hears of the call, how late the server answers, and whether it tells of a thief.
    for (heard, answered, is_robbed, expected) in [
        (Duration::ZERO, LATE, false, "done"),
        (LATE, Duration::ZERO, false, "done"),
        (Duration::ZERO, Duration::ZERO, false, "failed ERR_LOCK_LOST"),
        (Duration::ZERO, LATE, true, "failed ERR_LOCK_LOST"),
    ] {
        run("connect_timeout=60", |world| async move {
            world.server.expires_holds.set(true);
            let hold = world.lock_limited(MaxHold::FromGrant(SECOND));
            world.server.acquire.says(granted(clock::now()));
            assert_eq!(world.answer(hold).await, "granted");
            let called = clock::now();
            world.pass(heard);
            world.release_called_at(hold, called);
            until("the release", || world.server.release.count() == 1).await;
            world.pass(answered);
            if is_robbed {
                world.server.asked(0).robbed();
            }
            world.server.release.says(Ok(Released::NotHeld));
            assert_eq!(world.answer_after(hold, 1).await, expected);
        });
    }
}
