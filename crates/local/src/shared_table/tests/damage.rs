//! Garbage in the memory: calls fail, and none panics or runs for ever.

use super::super::layout::*;
use super::super::memory::Fault;
use super::super::table::{Ask, slot_at};
use super::{Random, SEED, Said, Step, act, join, opened, table};
use ipc_mutex_core::attempt::Attempt;
use ipc_mutex_core::mode::Mode;
use ipc_mutex_core::table::Outcome;
use std::sync::atomic::Ordering;

#[test]
fn a_queue_that_leads_back_to_its_head_is_damage_and_no_endless_grant() {
    let table = table();
    let mut mutexes = opened(&table);
    let mut known = Vec::new();
    for (slot, mode) in [(1, Mode::Exclusive), (2, Mode::Shared), (3, Mode::Shared)] {
        match act(
            &table,
            &mut mutexes,
            Step::Request(0, slot, mode, Attempt::Wait),
            &mut Vec::new(),
        ) {
            Said::Asked(Outcome::Granted(ticket, _) | Outcome::Queued(ticket)) => known.push(ticket),
            other => panic!("{other:?}"),
        }
    }
    let head = REQUESTS + REQUEST_WORDS;
    // Its neighbours are it itself.
    table.memory.put(head + REQUEST_IN_PLACE, 2);
    table.memory.put(head + REQUEST_IN_PLACE + 1, 2);
    let mut news = Vec::new();
    assert_eq!(table.finish(known[0], 1, &mut news), Err(Fault::Damaged));
    assert!(news.is_empty());
}

#[test]
fn whatever_is_in_the_memory_no_call_panics_or_runs_for_ever() {
    let mut random = Random::new(0x2468);
    let table = table();
    for slot in 1..=4 {
        table.gone(slot, &mut Vec::new()).unwrap();
    }
    for _ in 0..200 {
        join(&table, 1);
        join(&table, 2);
        let handle = table.open("damaged", 1, Some("label")).unwrap().handle;
        let mut known = Vec::new();
        for _ in 0..10 {
            let places = [
                random.below(UNDO),
                SLOTS + random.below(200),
                BUCKETS + random.below(BUCKET_COUNT),
                PLACES + random.below(100),
                REQUESTS + random.below(500),
                HANDLES + random.below(50),
                TEXTS + random.below(50),
            ];
            let value = if random.below(2) == 0 {
                random.below(20) as u32
            } else {
                random.0 as u32
            };
            table.memory.put(places[random.below(places.len())], value);
            let ask = Ask {
                handle,
                slot: 1,
                mode: Mode::Shared,
                attempt: Attempt::Wait,
            };
            if let Ok((Outcome::Granted(ticket, _) | Outcome::Queued(ticket), _)) =
                table.request(ask, &|epoch| epoch < 3, &mut Vec::new())
            {
                known.push(ticket);
            }
            let _ = table.memory.roll_back();
            let _ = table.hear(1, &mut Vec::new());
            let _ = table.steal(handle, 1, &mut Vec::new());
            let _ = table.before_all(1, 1);
            let _ = table.snapshot(handle, 1);
            let _ = table.snapshots();
            let _ = table.open("another", 2, None);
            let _ = table.gone(2, &mut Vec::new());
        }
        for ticket in known {
            let _ = table.finish(ticket, 1, &mut Vec::new());
        }
        let _ = table.close(handle, 1, &mut Vec::new());
        let used = [
            0..UNDO,
            SLOTS..PLACES + 2000,
            REQUESTS..REQUESTS + 2000,
            HANDLES..HANDLES + 2000,
            TEXTS..TEXTS + 2000,
        ];
        for words in used {
            for word in &table.memory.all()[words] {
                word.store(0, Ordering::Relaxed);
            }
        }
        table.format(SEED);
    }
}

#[test]
fn a_slot_that_was_overwritten_is_damage_and_no_eviction() {
    let table = table();
    table.memory.put(slot_at(1).unwrap() + SLOT_EPOCH, 9);
    assert_eq!(table.check(1, 1), Err(Fault::Damaged));
}
