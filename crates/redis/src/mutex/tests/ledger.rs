//! The scripts for reservations and for the trim, at a server that evicts.

use super::records::{answers, outcome};
use super::server::{Data, Interpreter, Server};
use crate::client::eviction::ledger_key;
use crate::client::trims;
use crate::mutex::record_script::{Access, NOT_PERFORMED, Setting};
use crate::mutex::scripts::Layout;
use ipc_mutex_core::reservation::{Space, Swap, split_number};
use redis::Value;
use std::collections::HashSet;

const RECORD: &str = "{a/lock.IPC-Mutex-rpm}:reservation";
const TICK: u64 = 10_000;
const NOW: u64 = 1_800_000_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Process {
    Keeping,
    /// With `accept_eviction=true`.
    Accepting,
    /// It has logged in under another policy.
    Unaware,
}

#[derive(Debug, Clone, Copy)]
enum Step {
    /// Reserves or extends for half a tick more than so many ticks.
    Write(u64),
    Release(Process),
    Evict,
    Tick,
}

const STEPS: [Step; 7] = [
    Step::Write(0),
    Step::Write(1),
    Step::Release(Process::Keeping),
    Step::Release(Process::Accepting),
    Step::Release(Process::Unaware),
    Step::Evict,
    Step::Tick,
];

fn setting(process: Process, room: Option<u64>) -> Setting {
    Setting {
        space: Space::Reservation,
        layout: Layout {
            is_cluster: false,
            has_ledger: process != Process::Unaware,
        },
        keeps_ledger: process == Process::Keeping,
        room,
    }
}

fn access(id: &str, swap: Option<&Swap>) -> Access {
    let (id, swap) = (id.into(), swap.cloned());
    Access { id, swap }
}

fn trim(lua: &Interpreter, server: &mut Server) -> Value {
    lua.run(server, &trims::call(&ledger_key(None)))
}

/// A server whose ledger has a member of 95 bytes for each of these ends.
fn server_with(ends: impl IntoIterator<Item = u64>) -> Server {
    let mut server = Server {
        now: NOW * 1000,
        ..Server::default()
    };
    let members = (0..)
        .zip(ends)
        .map(|(at, end): (u32, u64)| (format!("{at:095}").into(), end));
    server
        .keys
        .insert(ledger_key(None).into(), (Data::Sorted(members.collect()), None));
    server
}

#[derive(Clone)]
struct World {
    server: Server,
    /// The record of the living reservation, and its end.
    truth: Option<(String, u64)>,
    history: Vec<Step>,
    /// Whether each operation shares its script with a read of another name.
    is_shared: bool,
}

impl World {
    fn new(is_shared: bool) -> Self {
        Self {
            server: server_with([]),
            truth: None,
            history: Vec::new(),
            is_shared,
        }
    }

    /// Whether the swap took place, and the record.
    fn run(&mut self, lua: &Interpreter, process: Process, swap: Option<&Swap>) -> (bool, Option<String>) {
        let accesses = [access("b", None), access("a", swap)];
        let sent = &accesses[usize::from(!self.is_shared)..];
        outcome(
            answers(lua, &mut self.server, &setting(process, None), sent)
                .pop()
                .unwrap(),
        )
    }

    fn take(&mut self, lua: &Interpreter, step: Step) {
        self.history.push(step);
        let expect = (self.truth.as_ref()).map(|(record, _)| split_number(record).unwrap().0.into());
        match step {
            Step::Write(ticks) => {
                let life = ticks * TICK + TICK / 2;
                let swap = Swap {
                    expect,
                    body: Some(format!("{{{}}}", self.history.len()).into()),
                    life: Some(life),
                };
                let (swapped, record) = self.run(lua, Process::Keeping, Some(&swap));
                assert!(swapped, "{:?}", self.history);
                self.truth = Some((record.unwrap(), self.server.ms() + life));
            }
            Step::Release(process) if expect.is_some() => {
                let is_seen = process != Process::Unaware || self.server.get(RECORD).is_some();
                let swap = Swap {
                    expect,
                    body: None,
                    life: None,
                };
                let (swapped, _) = self.run(lua, process, Some(&swap));
                assert_eq!(swapped, is_seen, "{:?}", self.history);
                self.truth.take_if(|_| swapped);
            }
            Step::Release(_) => {}
            Step::Evict => self.server.keys.retain(|_, (_, until)| until.is_none()),
            Step::Tick => {
                self.server.now += TICK * 1000;
                self.truth.take_if(|(_, end)| *end < self.server.ms());
            }
        }
    }

    fn check(mut self, lua: &Interpreter) {
        assert_eq!(
            trim(lua, &mut self.server) != Value::Nil,
            self.truth.is_some(),
            "{:?}",
            self.history
        );
        let members = self.server.sorted(&ledger_key(None)).len();
        assert_eq!(members, 2 * self.truth.iter().count(), "{:?}", self.history);
        self.take(lua, Step::Evict);
        let (_, record) = self.run(lua, Process::Keeping, None);
        assert_eq!(record, self.truth.map(|(record, _)| record), "{:?}", self.history);
    }

    fn explore(&self, lua: &Interpreter, depth: usize) {
        for step in STEPS {
            let mut next = self.clone();
            next.take(lua, step);
            if depth > 1 {
                next.explore(lua, depth - 1);
            }
            next.check(lua);
        }
    }
}

#[test]
fn no_order_of_steps_loses_a_living_record_or_brings_back_another() {
    for is_shared in [false, true] {
        World::new(is_shared).explore(&Interpreter::new(), 4);
    }
}

#[test]
fn records_with_the_same_end_get_different_scores() {
    let (lua, mut scores) = (Interpreter::new(), HashSet::new());
    let mut world = World::new(false);
    for _ in 0..100 {
        world.take(&lua, Step::Write(0));
        scores.insert(world.server.sorted(&ledger_key(None))[0].0);
    }
    assert_eq!((world.server.ms(), scores.len()), (NOW, 100));
}

#[test]
fn a_trim_takes_a_thousand_members_at_a_time_and_spares_the_living() {
    let (lua, mut server) = (Interpreter::new(), server_with((1..=2500).chain([NOW + 5])));
    for (answer, left) in [(0, 1501), (0, 501), (6, 1)] {
        assert_eq!(trim(&lua, &mut server), Value::Int(answer));
        assert_eq!(server.sorted(&ledger_key(None)).len(), left);
    }
}

#[test]
fn the_next_trim_is_due_at_the_last_end_but_at_most_a_minute_after_the_first() {
    for (last, due) in [(9000, 9001), (86_400_000, 61_001)] {
        let mut server = server_with([NOW + 1000, NOW + last]);
        assert_eq!(trim(&Interpreter::new(), &mut server), Value::Int(due));
    }
}

#[test]
fn a_new_reservation_is_refused_once_the_living_members_take_the_room() {
    let swap = Swap {
        expect: None,
        body: Some("{}".into()),
        life: Some(TICK),
    };
    // A member takes 200 bytes.
    for (living, ended, room, is_refused) in [
        (999, 0, 200_000, false),
        (1000, 0, 200_000, true),
        (1000, 99, 200_000, true),
        (999, 5000, 200_000, false),
        (31, 0, 0, false),
        (32, 0, 0, true),
    ] {
        let mut server = server_with((1..=ended).chain(NOW + 1..=NOW + living));
        let setting = setting(Process::Keeping, Some(room));
        let answer = answers(&Interpreter::new(), &mut server, &setting, &[access("a", Some(&swap))]);
        assert_eq!(answer == [NOT_PERFORMED], is_refused, "{living} and {ended} in {room}");
        assert_eq!(server.get(RECORD).is_none(), is_refused);
    }
}

fn hundred_new_reservations() -> Vec<Access> {
    let swap = Swap {
        expect: None,
        body: Some("{}".into()),
        life: Some(TICK),
    };
    Vec::from_iter((100..200).map(|at| access(&at.to_string(), Some(&swap))))
}

#[test]
fn the_records_of_one_script_get_different_scores() {
    let (mut server, setting) = (server_with([]), setting(Process::Keeping, None));
    answers(&Interpreter::new(), &mut server, &setting, &hundred_new_reservations());
    let members = server.sorted(&ledger_key(None));
    assert_eq!(
        members.iter().map(|(score, _)| score).collect::<HashSet<_>>().len(),
        100
    );
}

#[test]
fn a_shared_script_fills_the_ledger_as_far_as_lone_scripts_do() {
    let (lua, accesses) = (Interpreter::new(), hundred_new_reservations());
    for (living, room) in [(0, 0), (0, 20_000), (40, 30_000), (900, 200_000), (1000, 200_000)] {
        let granted = |at_once: usize| {
            let mut server = server_with(NOW + 1..=NOW + living);
            let run = |some| answers(&lua, &mut server, &setting(Process::Keeping, Some(room)), some);
            let all = accesses.chunks(at_once).flat_map(run);
            all.filter(|answer| *answer != NOT_PERFORMED).count()
        };
        let (shared, alone) = (granted(100), granted(1));
        assert!(
            alone < 100 && shared.abs_diff(alone) <= 2,
            "{living} in {room}: {shared} and {alone}"
        );
    }
}
