//! States of the waiter `me`, and when it wakes.

use super::commits::Commits;
use super::crowd::Demand;
use super::{Reason, Waiting};
use crate::format::LockRecord;
use crate::store::{Record, Version};
use crate::view::View;
use ipc_mutex_core::time::Moment;
use serde_json::json;
use std::time::Duration;

const TTL_MS: u64 = 10_000;

/// A record that was read at time 0. Each name is a process.
fn view(held: &[&str], queue: &[&str], ttl_ms: u64) -> View {
    let entry = |process: &&str| json!({ "p": process, "o": 1, "n": 1, "ttl": ttl_ms, "turn": "claims" });
    let [held, queue] = [held, queue].map(|list| Vec::from_iter(list.iter().map(entry)));
    let stored = Record {
        version: Version { number: 1, tag: None },
        written_at: 0,
        body: json!({ "v": 1, "held": held, "queue": queue }).to_string().into(),
    };
    View {
        record: LockRecord::decode(Some(&stored)),
        ..View::absent(Moment(0))
    }
}

#[test]
fn a_waiter_wakes_for_the_earliest_reason() {
    let (polls, watches) = (false, true);
    let states = [
        (polls, view(&["a"], &["me"], TTL_MS), 0, (1, Reason::Poll)),
        (
            polls,
            view(&["a"], &["b", "c", "d", "me"], TTL_MS),
            0,
            (4, Reason::Poll),
        ),
        (watches, view(&["a"], &["me"], TTL_MS), 0, (500, Reason::LivenessCheck)),
        (watches, view(&["a"], &["me"], 2000), 0, (100, Reason::LivenessCheck)),
        (watches, view(&["a"], &["me"], TTL_MS), 9500, (500, Reason::Poll)),
        (
            watches,
            view(&[], &["a", "me"], TTL_MS),
            1200,
            (300, Reason::UnclaimedTurn),
        ),
        (
            watches,
            view(&[], &["a", "b", "c", "me"], TTL_MS),
            1500,
            (240, Reason::UnclaimedTurn),
        ),
    ];
    for (row, (has_watch, view, now_ms, expected)) in states.into_iter().enumerate() {
        let mut waiting = Waiting::new("me".into(), Duration::from_millis(TTL_MS), has_watch, false, false);
        waiting.observe(&view);
        let wake = waiting.next_wake(&view, Demand::default(), Moment(0) + Duration::from_millis(now_ms));
        assert_eq!((wake.after.as_millis(), wake.reason), expected, "row {row}");
    }
}

#[test]
fn a_waiter_skips_the_polls_before_the_commits_that_its_turn_needs() {
    let at = |ms| Moment(0) + Duration::from_millis(ms);
    let timed = |mut view: View, sent, took, age| {
        (view.sent, view.time.received, view.time.millis) = (at(sent), at(sent + took), age);
        view
    };
    let (front, slow) = (|| view(&["a"], &["me"], TTL_MS), [11; 4]);
    let reader = json!({ "p": "a", "o": 1, "n": 1, "ttl": TTL_MS, "mode": "shared" });
    let behind = |permits: Option<(u32, u32)>| {
        let mut view = front();
        let mut holder = reader.clone();
        (holder["weight"], holder["permits"]) = (permits.map(|each| each.0).into(), permits.map(|each| each.1).into());
        view.record.held[0] = serde_json::from_value(holder).unwrap();
        view
    };
    // A read takes 1 ms.
    let states: [(&[u64], _, _, _); 12] = [
        (&slow, front(), 0, 20),
        (&slow, front(), 15, 5),
        (&slow, front(), 25, 0),
        (&slow, view(&["a"], &["b", "me"], TTL_MS), 0, 40),
        (&slow, view(&["a"], &["a", "a", "me"], TTL_MS), 0, 20),
        (&slow, view(&[], &["b", "me"], TTL_MS), 0, 30),
        (&slow, behind(None), 0, 0),
        (&slow, behind(Some((1, 2))), 0, 0),
        (&slow, behind(Some((2, 2))), 0, 20),
        (&[11; 3], front(), 0, 0),
        (&[11, 1, 11, 11], front(), 0, 0),
        (&[2000; 4], front(), 0, 100),
    ];
    for (row, (writes, view, age, pause)) in states.into_iter().enumerate() {
        let mut commits = Commits::default();
        for took in writes {
            commits.wrote(&timed(front(), 0, *took, 0));
        }
        let earliest = commits.earliest_turn(&timed(view, 5000, 1, age), "me");
        assert_eq!(earliest, at(5000 + pause), "row {row}");
    }
}
