//! The scripts as a model: the real `.lua` files, and the real rules by which a waiter waits ([`super::waiting::Wait`]), under every order in which
//! a few processes, the server and time may take their steps, up to a bound. `world/rules.rs` has what must be true after each step.
//!
//! A bound such as `XSx12` is a letter for each process, how many things may go wrong (a connection that breaks, a process that dies, a server's clock that is set
//! back), and how often time passes, by half a time to live. `X` wants the lock exclusively, `S` shared, `T` steals it, `O` is a process of 1.1.2.
//! `W` and `R` are a writer and a reader that begin on the express lane. The messages of a small
//! letter take as long as they like; others are answered at once. `IPC_MUTEX_MODEL` has other bounds than [`BOUNDS`]:
//! "XXX12 XSX12 XST12 xX12 xSX11 XSXO02 rW02 -rW02" takes some minutes.
//!
//! Behind a `-`, the server evicts keys: any key with an expiry may go, which counts as one thing that goes wrong. The clock is then not set back.

mod ledger;
mod records;
mod server;
mod world;

use self::server::Interpreter;
use self::world::{Cast, ID, Role, Step, TERMS, World, owner};
use super::calls::Calls;
use crate::client::eviction::Ledger;
use ipc_mutex_backend::url::Target;
use ipc_mutex_backend::{Attempt, Identity, LockRequest, Owner};
use ipc_mutex_core::mode::Mode;
use std::collections::{HashSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

/// Seconds, also where nothing is optimized.
const BOUNDS: &str = "XSX10 XXT10 XX11 XS11 SS11 SSX10 xO11 xX01 xX10 xS10 tX10";
const EVICTING_BOUNDS: &str = "-XX21 -XS11 -XS20 -SS20 -SSX10 -XSX10 -XXT10 -xX10 -xS10";
const LANE_BOUNDS: &str = "RW11 RR11 RWX10 RSW10 RWT10 RO11 rW10 -RW20 -RW11 -RR20 -RWX10 -RRW10 -rW10";

fn cast(letters: &str, has_ledger: bool) -> Cast {
    let (evicts, letters) = (letters.starts_with('-'), letters.trim_start_matches('-'));
    let role = |letter: char| match letter.to_ascii_uppercase() {
        'X' | 'W' => Role::Exclusive,
        'S' | 'R' => Role::Shared,
        'T' => Role::Thief,
        'O' => Role::Old,
        _ => panic!("{letter} plays no role"),
    };
    let roles: Vec<Role> = letters.chars().map(role).collect();
    let is_slow = letters.chars().map(|letter| letter.is_ascii_lowercase()).collect();
    let Target::Remote(remote) = crate::parse("rpm+redis://h/a?ttl=3").unwrap().target else {
        panic!()
    };
    let identity = Identity {
        host: "h".into(),
        pid: 1,
        instance: "p".into(),
    };
    let ask = |(at, role): (usize, &Role)| {
        let (mode, attempt) = match role {
            Role::Shared => (Mode::Shared, Attempt::Wait),
            Role::Thief => (Mode::Exclusive, Attempt::Steal),
            _ => (Mode::Exclusive, Attempt::Wait),
        };
        Rc::new(LockRequest::new(
            ID.into(),
            Owner(owner(at).into()),
            mode,
            attempt,
            TERMS,
        ))
    };
    let ledger = Ledger::default();
    if has_ledger {
        ledger.keep();
    }
    let calls = Calls::new(&remote.server, Arc::new(identity)).with_ledger(ledger);
    calls.trust_channels();
    Cast {
        asks: roles.iter().enumerate().map(ask).collect(),
        roles,
        is_slow,
        has_lane: letters.chars().map(|letter| "WRwr".contains(letter)).collect(),
        calls,
        evicts,
        interpreter: Interpreter::new(),
    }
}

/// Tries everything that these may do while `faults` things go wrong and time passes `ticks` times; gives the number of states.
fn explore(cast: &Cast, faults: u8, ticks: u8) -> usize {
    let start = World::new(cast, faults, ticks);
    let mut seen = HashSet::from([start.fingerprint()]);
    // How each state was reached: the step, and the state before.
    let mut history: Vec<(usize, Option<Step>)> = vec![(0, None)];
    let mut open = VecDeque::from([(0, start)]);
    let fail = |history: &[(usize, Option<Step>)], mut at: usize, last: Option<Step>, error: &str| {
        let mut steps = vec![last];
        while at != 0 {
            steps.push(history[at].1);
            at = history[at].0;
        }
        let steps: Vec<Step> = steps.into_iter().rev().flatten().collect();
        panic!("{error}, after {steps:?}");
    };
    while let Some((number, world)) = open.pop_front() {
        for step in world.steps(cast) {
            let mut next = world.clone();
            if let Err(error) = next.take(cast, step) {
                fail(&history, number, Some(step), &error);
            }
            if seen.insert(next.fingerprint()) {
                history.push((number, Some(step)));
                open.push_back((history.len() - 1, next));
            }
        }
    }
    seen.len()
}

fn explore_all(bounds: &str) {
    for bound in bounds.split(' ') {
        let (roles, limits) = bound.split_at(bound.len() - 2);
        let (faults, ticks) = (limits.as_bytes()[0] - b'0', limits.as_bytes()[1] - b'0');
        let begun = std::time::Instant::now();
        print!("{bound}: ");
        let states = explore(&cast(roles, roles.starts_with('-')), faults, ticks);
        println!("{states} states, {:?}", begun.elapsed());
    }
}

#[test]
fn no_order_of_steps_gives_the_lock_to_two_or_to_nobody() {
    explore_all(&std::env::var("IPC_MUTEX_MODEL").unwrap_or_else(|_| BOUNDS.to_owned()));
}

#[test]
fn no_eviction_gives_the_lock_to_two_or_leaves_a_key_without_an_expiry() {
    explore_all(EVICTING_BOUNDS);
}

#[test]
#[should_panic(expected = "believes in")]
fn without_the_ledger_an_eviction_frees_a_lock_under_its_holder() {
    explore(&cast("-XX", false), 1, 0);
}

#[test]
fn no_order_of_steps_on_the_express_lane_gives_the_lock_to_two_or_to_nobody() {
    explore_all(LANE_BOUNDS);
}

/// Explores a release that takes the readers' key for proof of a hold, without the check of the main key.
fn explore_unguarded_release(roles: &str, faults: u8, ticks: u8) {
    let mut cast = cast(roles, roles.starts_with('-'));
    cast.interpreter.mistake = Some(("and redis.call('GET', KEYS[1]) == 'ipc-mutex:s'", ""));
    explore(&cast, faults, ticks);
}

#[test]
#[should_panic(expected = "1 believes in")]
fn without_its_guard_the_release_of_a_robbed_reader_frees_a_writer() {
    explore_unguarded_release("RW", 1, 0);
}

#[test]
#[should_panic(expected = "1 believes in")]
fn without_its_guard_the_release_of_a_late_reader_frees_a_writer_also_with_the_ledger() {
    explore_unguarded_release("-rW", 0, 2);
}
