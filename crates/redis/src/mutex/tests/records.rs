//! The script for several operations on records: every sequence of up to three operations on two names, beside a plain table of the records.

use super::server::{Interpreter, Server};
use crate::client::eviction::ledger_key;
use crate::mutex::record_script::{Access, NOT_PERFORMED, Setting};
use crate::mutex::scripts::Layout;
use ipc_mutex_core::reservation::{Space, Swap, split_number};
use redis::Value;

const NAMES: [&str; 2] = ["a", "b"];
const NOW: u64 = 1_800_000_000_000_000;

/// The script's answer to each operation.
pub fn answers(lua: &Interpreter, server: &mut Server, setting: &Setting, accesses: &[Access]) -> Vec<Value> {
    let answer = lua.run(server, &setting.call(&Vec::from_iter(accesses)));
    answer.into_sequence().unwrap().split_off(1)
}

/// Whether the swap took place, and the record.
pub fn outcome(answer: Value) -> (bool, Option<String>) {
    match answer {
        Value::Array(mut written) => (true, outcome(written.pop().unwrap_or_default()).1),
        found => (false, redis::from_redis_value(found).unwrap()),
    }
}

fn key(name: usize, part: &str) -> String {
    format!("{{{}/lock.IPC-Mutex-rpm}}:{part}", NAMES[name])
}

fn version(record: &str) -> u64 {
    split_number(record).unwrap().0
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Read,
    Create,
    /// Like `Delete`, it expects the version that the name's first record had.
    Replace,
    Delete,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Trouble {
    None,
    Full,
    /// The first name's key cannot be read, as if it had another type.
    BadKey,
    /// The user may not write the common key of tokens, and the clock is set back.
    Confined,
    /// The ledger takes no entry, so a write fails after it has taken effect.
    BadLedger,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Start {
    Present,
    /// Only the first name.
    Released,
    Evicted,
}

#[derive(Clone)]
struct World {
    server: Server,
    records: [Option<String>; 2],
    first_versions: [u64; 2],
    has_ledger: bool,
    trouble: Trouble,
}

impl World {
    fn new(lua: &Interpreter, has_ledger: bool, start: Start, trouble: Trouble) -> Self {
        let mut world = Self {
            server: Server::default(),
            records: [None, None],
            first_versions: [0; 2],
            has_ledger,
            trouble: Trouble::None,
        };
        world.server.now = NOW;
        if trouble == Trouble::Confined {
            let common = "{/lock.IPC-Mutex-rpm}:token";
            world.server.refused.push(("SET", common.into()));
        }
        world.run(lua, &[(0, Kind::Create), (1, Kind::Create)]);
        world.first_versions = world.records.each_ref().map(|record| version(record.as_ref().unwrap()));
        match start {
            Start::Present => {}
            Start::Released => world.run(lua, &[(0, Kind::Delete)]),
            Start::Evicted => _ = world.server.keys.remove(&*key(0, "reservation")),
        }
        match trouble {
            Trouble::None => {}
            Trouble::Full => world.server.is_full = true,
            Trouble::BadKey => world.server.refused.push(("GET", key(0, "reservation").into())),
            Trouble::Confined => world.server.now -= 1_000_000,
            Trouble::BadLedger => world.server.refused.push(("ZADD", ledger_key(None).into())),
        }
        Self { trouble, ..world }
    }

    fn access(&self, (name, kind): (usize, Kind)) -> Access {
        let writes = kind != Kind::Delete;
        let swap = (kind != Kind::Read).then(|| Swap {
            expect: (kind != Kind::Create).then(|| self.first_versions[name].into()),
            body: writes.then(|| "{}".into()),
            life: writes.then_some(10_000),
        });
        let id = NAMES[name].into();
        Access { id, swap }
    }

    fn run(&mut self, lua: &Interpreter, operations: &[(usize, Kind)]) {
        let setting = Setting {
            space: Space::Reservation,
            layout: Layout {
                is_cluster: false,
                has_ledger: self.has_ledger,
            },
            keeps_ledger: self.has_ledger,
            room: Some(1 << 20),
        };
        let accesses = Vec::from_iter(operations.iter().map(|operation| self.access(*operation)));
        let answers = answers(lua, &mut self.server, &setting, &accesses);
        assert_eq!(answers.len(), operations.len());
        let context = format!("{operations:?} with {:?}", self.trouble);
        for ((&(name, kind), access), answer) in operations.iter().zip(&accesses).zip(answers) {
            let is_refused = match self.trouble {
                Trouble::Full => access.body().is_some(),
                Trouble::BadKey => name == 0,
                Trouble::None | Trouble::Confined | Trouble::BadLedger => false,
            };
            let before = self.records[name].as_deref().map(version);
            let is_due = access.swap.as_ref().map(Swap::expected_number) == Some(before);
            if answer == NOT_PERFORMED {
                assert!(is_refused, "{context}");
                continue;
            }
            assert!(!(is_refused && is_due), "{context}");
            if is_due && kind != Kind::Delete && self.trouble == Trouble::BadLedger {
                assert!(matches!(answer, Value::ServerError(_)), "{context}");
                self.records[name] = self.server.get(&key(name, "reservation")).map(|text| text.to_string());
                continue;
            }
            let (swapped, record) = outcome(answer);
            assert_eq!(swapped, is_due, "{context}");
            match (swapped, kind) {
                (false, _) => assert_eq!(record, self.records[name], "{context}"),
                (true, Kind::Delete) => assert_eq!(record, None, "{context}"),
                (true, _) => assert!(
                    version(record.as_ref().unwrap()) > self.first_versions[name],
                    "{context}"
                ),
            }
            self.records[name] = record;
        }
    }

    /// The server has the table's records, or brings them back from the ledger.
    fn check(mut self, lua: &Interpreter) {
        if self.has_ledger && self.trouble != Trouble::BadLedger {
            let members = self.server.sorted(&ledger_key(None)).len();
            assert_eq!(members, 2 * self.records.iter().flatten().count());
            self.server.keys.retain(|_, (_, until)| until.is_none());
        }
        self.server.refused.clear();
        self.trouble = Trouble::None;
        self.run(lua, &[(0, Kind::Read), (1, Kind::Read)]);
    }
}

fn explore(lua: &Interpreter, has_ledger: bool, starts: &[Start], troubles: &[Trouble]) {
    let kinds = [Kind::Read, Kind::Create, Kind::Replace, Kind::Delete];
    let all = Vec::from_iter((0..NAMES.len()).flat_map(|name| kinds.map(|kind| (name, kind))));
    let longer = |shorter: &[Vec<(usize, Kind)>]| {
        let extend = |begin: &Vec<_>| Vec::from_iter(all.iter().map(|next| [&begin[..], &[*next]].concat()));
        Vec::from_iter(shorter.iter().flat_map(extend))
    };
    let pairs = longer(&longer(&[Vec::new()]));
    let sequences = [longer(&pairs), pairs].concat();
    for (start, trouble) in starts
        .iter()
        .flat_map(|start| troubles.iter().map(move |trouble| (start, trouble)))
    {
        let first = World::new(lua, has_ledger, *start, *trouble);
        for operations in &sequences {
            let mut world = first.clone();
            world.run(lua, operations);
            world.check(lua);
        }
    }
}

const TROUBLES: [Trouble; 4] = [Trouble::None, Trouble::Full, Trouble::BadKey, Trouble::Confined];

#[test]
fn each_operation_of_a_script_sees_the_writes_before_it_and_fails_alone() {
    explore(
        &Interpreter::new(),
        false,
        &[Start::Present, Start::Released],
        &TROUBLES,
    );
}

#[test]
fn the_same_holds_with_the_ledger_and_after_an_eviction() {
    let starts = [Start::Present, Start::Released, Start::Evicted];
    explore(&Interpreter::new(), true, &starts, &TROUBLES);
}

#[test]
fn an_operation_that_fails_after_its_write_is_not_to_be_repeated() {
    let starts = [Start::Present, Start::Released];
    explore(&Interpreter::new(), true, &starts, &[Trouble::BadLedger]);
}

#[test]
#[should_panic(expected = "with Full")]
fn without_the_first_token_a_release_carries_a_write_past_the_memory_limit() {
    let mut lua = Interpreter::new();
    lua.mistake = Some(("pcall(mint, '1', HIGH, true)", "true"));
    explore(&lua, false, &[Start::Present], &[Trouble::Full]);
}
