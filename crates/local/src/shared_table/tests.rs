//! The table against `core::table`, cut off at every step, and used by processes that are killed.

mod damage;
#[cfg(unix)]
mod folders;
mod fuse;
mod joined;
#[cfg(unix)]
mod killed;
mod passing;
#[cfg(unix)]
mod recorded;
mod stealing;
mod steps;
mod words;

use super::files;
use super::layout::*;
use super::looks::Seen;
use super::memory::{Fault, Memory, Result};
use super::news::News;
use super::table::{Ask, Process, Table};
use super::words::Handle;
use ipc_mutex_core::attempt::Attempt;
use ipc_mutex_core::ids::{OwnerId, Ticket, Token};
use ipc_mutex_core::mode::Mode;
use ipc_mutex_core::table::{self as model, Cancelled, Outcome};
use std::collections::HashMap;
use std::sync::atomic::AtomicU32;

pub(super) use fuse::step;
use fuse::{FUSE, MEANWHILE, cut};
use steps::*;

#[test]
fn the_same_calls_have_the_same_answers_as_at_the_table_of_one_process() {
    let (table, mut other) = (table(), model::Table::new(SEED));
    let mut mutexes = opened(&table);
    let mut random = Random::new(0x1234_5678);
    let mut known: Vec<(Ticket, u32)> = Vec::new();
    let mut theirs: HashMap<Ticket, Ticket> = HashMap::new();
    for _ in 0..20_000 {
        let step = choose(&mut random, &known);
        let (mut news, mut expected) = (Vec::new(), Vec::new());
        let said = act(&table, &mut mutexes, step, &mut news);
        let twin = |ticket: Ticket| theirs.get(&ticket).copied().unwrap_or(ticket);
        match step {
            Step::Request(id, slot, mode, attempt) => {
                let outcome = other.request(&id.to_string(), OwnerId(slot), mode, attempt, ());
                let Said::Asked(said) = said else { panic!() };
                let pair = match (said, outcome) {
                    (Outcome::Busy, Outcome::Busy) => None,
                    (Outcome::Queued(mine), Outcome::Queued(its)) => Some((mine, its)),
                    (Outcome::Granted(mine, token), Outcome::Granted(its, expected)) if token == expected => {
                        Some((mine, its))
                    }
                    different => panic!("{step:?}: {different:?}"),
                };
                if let Some((mine, its)) = pair {
                    assert_eq!(theirs.insert(mine, its), None, "a ticket was given twice");
                    known.push((mine, slot));
                    if known.len() > 40 {
                        let gone = random.below(20);
                        known.remove(gone);
                    }
                }
            }
            Step::Release(ticket, slot) => {
                let released = other.release(twin(ticket), OwnerId(slot), &mut expected).is_ok();
                assert_eq!(said, Said::Released(released), "{step:?}");
            }
            Step::Cancel(ticket, slot) => {
                let cancelled = other.cancel(twin(ticket), OwnerId(slot), &mut expected);
                assert_eq!(said, Said::Cancelled(cancelled), "{step:?}");
            }
            Step::Gone(slot) => drop(other.owner_gone(OwnerId(slot), &mut expected)),
        }
        let mut mine: Vec<_> = heard(&table, &news)
            .iter()
            .map(|(ticket, slot, token)| (theirs[ticket], OwnerId(*slot), *token))
            .collect();
        let mut its: Vec<_> = expected
            .iter()
            .map(|grant| (grant.ticket, grant.owner, grant.token.0))
            .collect();
        if matches!(step, Step::Gone(_)) {
            // The order in which it gives things back is its own. From here on the tokens are the same again.
            for list in [&mut mine, &mut its] {
                list.iter_mut().for_each(|grant| grant.2 = 0);
                list.sort();
            }
        }
        assert_eq!(mine, its, "{step:?}");
        for id in 0..IDS {
            let (held, pending) = table.snapshot(mutexes[&(1, id)], 1).unwrap();
            let seen = other.snapshot(&id.to_string());
            let brief = |seen: &Seen| (seen.mode, seen.pid);
            assert_eq!(
                held.iter().map(brief).collect::<Vec<_>>(),
                seen.held
                    .iter()
                    .map(|seen| (seen.mode, seen.owner.0))
                    .collect::<Vec<_>>()
            );
            assert_eq!(
                pending.iter().map(brief).collect::<Vec<_>>(),
                seen.pending
                    .iter()
                    .map(|seen| (seen.mode, seen.owner.0))
                    .collect::<Vec<_>>()
            );
        }
    }
    for high in [REQUEST_HIGH, HANDLE_HIGH, TEXT_HIGH] {
        assert!(table.memory.load(high).unwrap() < 2_000, "records are used again");
    }
}

#[test]
fn a_call_that_is_cut_off_anywhere_and_undone_has_changed_nothing() {
    let table = table();
    let mut mutexes = opened(&table);
    let mut random = Random::new(0x9876_5432);
    let mut known: Vec<(Ticket, u32)> = Vec::new();
    let mut cuts = 0;
    for _ in 0..150 {
        let step = choose(&mut random, &known);
        if matches!(step, Step::Gone(_)) {
            continue;
        }
        if table.memory.load(REQUEST_HIGH).unwrap() > 60 {
            break;
        }
        let before = dump(&table);
        for steps in 0.. {
            let said = cut(steps, || act(&table, &mut mutexes, step, &mut Vec::new()));
            if let Some(said) = said {
                if let (
                    Said::Asked(Outcome::Granted(ticket, _) | Outcome::Queued(ticket)),
                    Step::Request(_, slot, ..),
                ) = (said, step)
                {
                    known.push((ticket, slot));
                }
                break;
            }
            // The one who undoes it may die as well, anywhere.
            for undone in (0..).step_by(3) {
                if cut(undone, || table.memory.roll_back().unwrap()).is_some() {
                    break;
                }
            }
            cuts += 1;
            if dump(&table) == before {
                continue;
            }
            // Only the word was left to be changed.
            let again = act(&table, &mut mutexes, step, &mut Vec::new());
            let is_over = [Said::Released(false), Said::Cancelled(Cancelled::Unknown)].contains(&again);
            assert!(is_over, "{step:?} cut off after {steps} writes");
            break;
        }
    }
    assert!(cuts > 1_000, "{cuts}");
}

#[test]
fn a_process_that_is_cut_off_while_it_ends_another_one_leaves_the_rest_to_the_next() {
    let table = table();
    let mut mutexes = opened(&table);
    let mut random = Random::new(0x1357);
    for steps in 0..500 {
        let mut known = Vec::new();
        for _ in 0..12 {
            let mode = if random.below(2) == 0 {
                Mode::Shared
            } else {
                Mode::Exclusive
            };
            let slot = random.below(2) as u32 + 1;
            let step = Step::Request(random.below(2) as u32, slot, mode, Attempt::Wait);
            if let Said::Asked(Outcome::Granted(ticket, _) | Outcome::Queued(ticket)) =
                act(&table, &mut mutexes, step, &mut Vec::new())
            {
                known.push((ticket, slot));
            }
        }
        cut(steps, || table.gone(1, &mut Vec::new()).unwrap());
        table.memory.roll_back().unwrap();
        table.gone(1, &mut Vec::new()).unwrap();
        for id in 0..2 {
            let (held, pending) = table.snapshot(mutexes[&(2, id)], 2).unwrap();
            assert!(held.iter().chain(&pending).all(|seen| seen.pid == 2));
            assert!(pending.is_empty() || !held.is_empty(), "somebody waits for nobody");
            assert!(held.len() < 2 || held.iter().all(|seen| seen.mode == Mode::Shared));
        }
        for (ticket, slot) in known.into_iter().filter(|(_, slot)| *slot == 2) {
            assert!(table.finish(ticket, slot, &mut Vec::new()).unwrap());
        }
        assert!(table.snapshots().unwrap().is_empty());
        join(&table, 1);
        open(&table, 1, &mut mutexes);
    }
}

#[test]
fn all_locks_are_shown_with_their_ids_and_leave_nothing_behind() {
    let table = table();
    let ids = ["a".into(), "b".repeat(20), "c".repeat(81), "d".repeat(4096)];
    for _ in 0..3 {
        let (mut tickets, mut handles) = (Vec::new(), Vec::new());
        for id in &ids {
            for slot in [1, 2] {
                let handle = table.open(id, slot, None).unwrap().handle;
                handles.push((slot, handle));
                let ask = Ask {
                    handle,
                    slot,
                    mode: Mode::Exclusive,
                    attempt: Attempt::Wait,
                };
                match table.request(ask, &|_| true, &mut Vec::new()).unwrap().0 {
                    Outcome::Granted(ticket, _) | Outcome::Queued(ticket) => tickets.push((slot, ticket)),
                    Outcome::Busy => unreachable!(),
                }
            }
        }
        let mut seen = table.snapshots().unwrap();
        seen.sort_by(|one, other| one.0.cmp(&other.0));
        let shown: Vec<_> = seen
            .iter()
            .map(|(id, (held, pending))| (id, held.len(), pending.len()))
            .collect();
        assert_eq!(shown, ids.iter().map(|id| (id, 1, 1)).collect::<Vec<_>>());
        for (slot, ticket) in tickets {
            assert!(table.finish(ticket, slot, &mut Vec::new()).unwrap());
        }
        for (slot, handle) in handles {
            table.close(handle, slot, &mut Vec::new()).unwrap();
        }
        assert!(table.places().unwrap().is_empty());
    }
    // 2 + 68 pieces, used again each time.
    assert_eq!(table.memory.load(TEXT_HIGH), Ok(70));
    assert_eq!(table.memory.load(PLACE_HIGH), Ok(4));
}

#[test]
fn a_long_run_of_readers_is_granted_to_the_last_one() {
    let table = table();
    let mut mutexes = opened(&table);
    let mut news = Vec::new();
    let first = Step::Request(0, 1, Mode::Exclusive, Attempt::Wait);
    let Said::Asked(Outcome::Granted(first, _)) = act(&table, &mut mutexes, first, &mut news) else {
        panic!()
    };
    for _ in 0..1000 {
        act(
            &table,
            &mut mutexes,
            Step::Request(0, 2, Mode::Shared, Attempt::Wait),
            &mut news,
        );
    }
    assert!(table.finish(first, 1, &mut news).unwrap());
    assert_eq!(granted(&table, 2).len(), 1000);
}

#[test]
fn readers_catch_up_on_the_grants_that_a_dying_writer_has_left_undone() {
    let table = table();
    let mut mutexes = opened(&table);
    let mut ask = |slot, mode| {
        act(
            &table,
            &mut mutexes,
            Step::Request(0, slot, mode, Attempt::Wait),
            &mut Vec::new(),
        )
    };
    let Said::Asked(Outcome::Granted(writer, _)) = ask(1, Mode::Exclusive) else {
        panic!()
    };
    for _ in 0..1000 {
        ask(2, Mode::Shared);
    }
    assert_eq!(cut(10_000, || table.finish(writer, 1, &mut Vec::new())), None);
    table.memory.roll_back().unwrap();
    let early = granted(&table, 2).len();
    assert!((1..1000).contains(&early), "{early}");
    table.catch_up(2, &mut Vec::new()).unwrap();
    assert_eq!(early + granted(&table, 2).len(), 1000);
}
