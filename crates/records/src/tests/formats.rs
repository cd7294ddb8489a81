//! What is stored, and what becomes of records that another release has written.

use super::world::{Check, Model, NEAR, World, millis, secs, within};
use crate::format::LockRecord;
use crate::store::Space;
use ipc_mutex_backend::{AcquireError, Attempt, Backend, Extent, LockRequest, MarkStorage, Owner};
use ipc_mutex_core::fuzz::fuzz;
use ipc_mutex_core::mode::{Mode, Permits};
use serde_json::{Value, json};
use std::rc::Rc;

// Recorded bodies of format 1. Every later release must read them.
const LOCK: &str = concat!(
    r#"{"v":1,"held":[{"p":"p1","o":2,"n":2,"ttl":10000,"at":1800000000000,"token":2048,"#,
    r#""host":"host","pid":1,"thread":7,"label":"Steal","since":9}],"#,
    r#""queue":[{"p":"p1","o":3,"n":3,"ttl":10000,"mode":"shared","weight":2,"permits":3,"#,
    r#""host":"host","pid":1,"thread":7,"label":"Wait","since":9}],"#,
    r#""robbed":[{"p":"p1","o":1,"n":1,"ttl":10000,"at":1800000000000,"token":1024,"mode":"shared","#,
    r#""host":"host","pid":1,"thread":7,"label":"Try","since":9}]}"#,
);
const HEARTBEAT: &str = r#"{"v":1,"ttl":10000,"upTo":3,"live":[[1,3]]}"#;
const MARK: &str = "0001800000000000";
const RECORDED: [(Space, &str, &str); 3] = [
    (Space::Lock, "a", LOCK),
    (Space::Beat, "p1", HEARTBEAT),
    (Space::Mark, "a", MARK),
];

const PERIOD: u64 = 1_800_000_000_000;
const PERMITS: Mode = Mode::Permits(Permits::new(2, 3).unwrap());

/// A world in which the process `p1` has left these records.
fn world_with(records: &[(Space, &str, &str)]) -> World {
    let world = World::new(Model::Revisions);
    world.start(NEAR).link.machine.crash();
    for &(space, id, body) in records {
        world.server.set(&space.key(id), Some(body.into()));
    }
    world
}

fn stored(world: &World, space: Space, id: &str) -> String {
    world.server.get(&space.key(id)).unwrap().body.to_string()
}

#[test]
fn format_1_is_written_as_recorded() {
    // A grant has the time of the simulated wall clock.
    let lock = &LOCK
        .replace(r#""Wait","since":9"#, r#""Wait","since":9,"turn":"claims""#)
        .replace(r#""since":9}"#, r#""since":1700000000000}"#);
    let world = World::new(Model::Revisions);
    world.run(&world.start(NEAR), async |process| {
        for (mode, attempt) in [
            (Mode::Shared, Attempt::Try),
            (Mode::Exclusive, Attempt::Steal),
            (PERMITS, Attempt::Wait),
        ] {
            let owner = Owner(format!("{attempt:?}").into());
            let request = LockRequest::new("a".into(), owner.clone(), mode, attempt, process.engine.terms().lease);
            within(
                millis(10),
                process.acquire(&Rc::new(request.shown_as(Some(owner.0), 7, 9))),
            )
            .await;
        }
        process.engine.raise_mark("a".into(), PERIOD).await.unwrap();
    });
    world.pass(NEAR.ttl / 2).unwrap();
    for (space, id, body) in RECORDED {
        assert_eq!(
            stored(&world, space, id),
            if space == Space::Lock { lock } else { body }
        );
    }
}

#[test]
fn format_1_is_read_as_recorded() {
    let world = world_with(&RECORDED);
    world.run(&world.start(NEAR), async |process| {
        let snapshot = process.engine.query("a".into(), Extent::Everybody).await.unwrap();
        let entries = snapshot.held.iter().chain(&snapshot.pending);
        let shown: Vec<_> = entries
            .map(|info| (info.mode, info.token, info.label.as_deref()))
            .collect();
        assert_eq!(
            shown,
            [
                (Mode::Exclusive, Some(2048), Some("Steal")),
                (PERMITS, None, Some("Wait"))
            ]
        );
        assert_eq!(process.engine.raise_mark("a".into(), 0).await, Ok(PERIOD));
        process.lock("a").await;
    });
    assert!(world.timeline.now() > NEAR.ttl);
}

#[test]
fn an_unreadable_or_later_lock_counts_as_held_and_is_never_written() {
    for body in [
        "",
        "not JSON",
        "{}",
        r#"{"v":1,"held":7}"#,
        r#"{"v":2,"held":[],"queue":[]}"#,
    ] {
        let world = world_with(&[(Space::Lock, "a", body)]);
        world.run(&world.start(NEAR), async |process| {
            assert!(!process.is_free("a", Mode::Shared).await);
            assert_eq!(
                process
                    .engine
                    .query("a".into(), Extent::Everybody)
                    .await
                    .unwrap()
                    .held
                    .len(),
                1
            );
            let [waiter, thief] = [Attempt::Wait, Attempt::Steal].map(|how| process.request("a", Mode::Exclusive, how));
            assert_eq!(within(secs(30), process.acquire(&waiter)).await, None);
            let cause = waiter.explanation().unwrap();
            assert!(cause.message.contains("of a later release"), "{cause}");
            assert_eq!(process.engine.acquire(thief).await, Err(AcquireError::Fatal(cause)));
            process.release(&waiter).await;
        });
        // A sweep passes.
        world.pass(secs(60)).unwrap();
        assert_eq!(stored(&world, Space::Lock, "a"), body);
    }
}

#[test]
fn an_unreadable_or_later_heartbeat_keeps_its_entries_and_is_never_written() {
    for body in ["not JSON", r#"{"v":2,"ttl":1,"upTo":9,"live":[]}"#] {
        let world = world_with(&[(Space::Lock, "a", LOCK), (Space::Beat, "p1", body)]);
        let waiter = world.start(NEAR).spawn(async |process| process.lock("a").await);
        world.pass(secs(90)).unwrap();
        assert!(!waiter.is_finished());
        assert_eq!(stored(&world, Space::Beat, "p1"), body);
    }
}

#[test]
fn unknown_fields_are_kept_and_an_unknown_mode_is_exclusive() {
    let holder = json!({"p": "p1", "o": 1, "n": 1, "ttl": 10000, "at": PERIOD, "token": 5, "mode": "intent", "x": [1]});
    let body = json!({"v": 1, "held": [holder], "queue": [], "y": {"z": null}});
    let world = world_with(&[(Space::Lock, "a", &body.to_string())]);
    world.run(&world.start(NEAR), async |process| {
        let reader = process.request("a", Mode::Shared, Attempt::Wait);
        assert_eq!(within(secs(1), process.acquire(&reader)).await, None);
        assert_eq!(
            process
                .engine
                .query("a".into(), Extent::Everybody)
                .await
                .unwrap()
                .pending
                .len(),
            1
        );
        process.release(&reader).await;
    });
    assert_eq!(
        serde_json::from_str::<Value>(&stored(&world, Space::Lock, "a")).unwrap(),
        body
    );
}

#[test]
fn whatever_is_stored_a_query_and_a_try_end_and_an_unreadable_lock_stays_held() {
    fuzz(include_str!("../../../testing/corpus/records.txt"), 500, |bytes| {
        let text = String::from_utf8_lossy(bytes);
        let (lock, beat) = text.split_once('\n').unwrap_or((&text, ""));
        let world = world_with(&[(Space::Beat, "p1", beat)]);
        // The history can judge only the locks that an engine has written.
        world.history.only.set(Some(Check::Marks));
        world.server.set(&Space::Lock.key("a"), Some(lock.into()));
        let is_foreign = LockRecord::decode(world.server.get(&Space::Lock.key("a")).as_ref()).is_foreign();
        world.run(&world.start(NEAR), async move |process| {
            let snapshot = process.engine.query("a".into(), Extent::Everybody).await.unwrap();
            let outcome = process
                .engine
                .acquire(process.request("a", PERMITS, Attempt::Try))
                .await;
            assert!(!is_foreign || (snapshot.held.len() == 1 && outcome.is_err()));
        });
        assert!(!is_foreign || stored(&world, Space::Lock, "a") == lock);
    });
}
