//! Every order in which the requests of some processes can reach a server, with deaths, lost answers and calls that are given up.
//!
//! The processes are real ones, but for their connections: each request waits here until it is its turn. When nobody can go on by himself, one of
//! the possible events is chosen, and the next run chooses another one, until there is none left. Where a run comes to a state that was seen before,
//! it ends: the state is what the server has, and all that each process was told, from which follows what it does next.
//! The clock stands still, so nothing takes part that waits for a lease to end or for its renewal.

mod client;
mod world;

pub use client::Phase;
use client::Script;
use ipc_mutex_backend::options::RemoteOptions;
use ipc_mutex_backend::{Attempt, Backend, Context};
use ipc_mutex_core::clock;
use ipc_mutex_core::mode::{Mode, Permits};
use std::collections::HashSet;
use std::fmt::Debug;
use std::hash::Hash;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use world::{Choice, World};

/// What a process has sent; the answer is `None` if it got lost.
pub struct Call<R> {
    pub path: String,
    pub body: Vec<u8>,
    pub answer: oneshot::Sender<Option<R>>,
}

pub type Calls<R> = mpsc::UnboundedSender<Call<R>>;

/// A server in memory, as far as locks need one: it answers one request at a time, and sessions end when the test says so.
pub trait Server: Debug + Default + Clone + Hash + 'static {
    type Backend: Backend + 'static;
    type Reply: Hash;

    /// Process `number`, whose requests go to `calls`.
    fn connect(number: usize, options: RemoteOptions, context: Context, calls: Calls<Self::Reply>)
    -> Rc<Self::Backend>;

    /// Opens what the process has all its life.
    fn begin(backend: &Self::Backend) -> impl Future<Output = ()>;

    /// What of it ends with the process, a while later.
    fn sessions(backend: &Self::Backend) -> Vec<String>;

    /// Whether the server has something to say to this request now.
    fn can_answer(&self, path: &str) -> bool;

    /// Whether nothing that others do makes a difference to this request of a process in this phase, nor this to them.
    fn is_aside(path: &str, phase: Phase, has_deaths: bool) -> bool;

    /// Whether it makes a difference if this request is carried out late.
    fn changes(path: &str) -> bool;

    fn answer(&mut self, path: &str, body: &[u8]) -> Self::Reply;

    /// A session ends, and its keys with it or not.
    fn end(&mut self, session: &str);

    /// Whether others keep this session alive, whoever made it.
    fn is_kept(&self, session: &str) -> bool;

    /// Whether nobody holds or waits for a lock.
    fn is_free(&self) -> bool;

    /// Whether no key is there.
    fn is_empty(&self) -> bool;

    /// Whether the hold with this token still stands.
    fn has(&self, token: u64) -> bool;

    /// Whether what is said of readers is true.
    fn is_sound(&self) -> bool;
}

/// How often each of these may happen in one run, to the first process.
#[derive(Debug, Clone, Copy, Default, Hash)]
pub struct Faults {
    /// A process is killed.
    pub deaths: u32,
    /// A request gets no answer, and is carried out later or never.
    pub losses: u32,
    /// A call is given up.
    pub withdrawals: u32,
}

pub const NONE: Faults = Faults {
    deaths: 0,
    losses: 0,
    withdrawals: 0,
};

pub const WRITE: (Mode, Attempt) = (Mode::Exclusive, Attempt::Wait);
pub const READ: (Mode, Attempt) = (Mode::Shared, Attempt::Wait);
pub const TRY: (Mode, Attempt) = (Mode::Exclusive, Attempt::Try);
pub const ONE_OF_TWO: (Mode, Attempt) = (Mode::Permits(Permits::new(1, 2).unwrap()), Attempt::Wait);
pub const TWO_OF_TWO: (Mode, Attempt) = (Mode::Permits(Permits::new(2, 2).unwrap()), Attempt::Wait);
pub const STEAL: (Mode, Attempt) = (Mode::Exclusive, Attempt::Steal);

/// Tries every order of events, for processes that do what these scripts say with these times to live (in seconds); returns how many states there are.
pub fn explore<S: Server>(scripts: &[(Script<'_>, u64)], faults: Faults) -> usize {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let mut seen = HashSet::new();
    // What could happen at each step, of which the last is what did.
    let mut path: Vec<Vec<Choice>> = Vec::new();
    loop {
        let mut world = World::<S>::new(&runtime, scripts, faults);
        for choice in path.iter().filter_map(|choices| choices.last()) {
            world.take(*choice);
        }
        while seen.insert(world.state()) {
            let choices = world.choices();
            let Some(choice) = choices.last().copied() else {
                world.close();
                break;
            };
            path.push(choices);
            world.take(choice);
        }
        while path.pop_if(|choices| choices.len() == 1).is_some() {}
        match path.last_mut() {
            Some(choices) => choices.pop(),
            None => break,
        };
    }
    clock::stop_at(None);
    seen.len()
}

/// Each of these with each of those, in two processes.
pub fn try_all<S: Server>(these: &[(Mode, Attempt)], those: &[(Mode, Attempt)], faults: Faults) {
    for this in these {
        for that in those {
            let states = explore::<S>(&[(&[*this], 10), (&[*that], 10)], faults);
            assert!(states > 50, "{states}");
        }
    }
}

/// Longer than anybody does between two questions.
const PAUSE: Duration = Duration::from_secs(2);

/// The tests that every server has to pass.
#[macro_export]
macro_rules! in_every_order {
    ($server:ty) => {
        use $crate::interleavings::{Faults, NONE, ONE_OF_TWO, READ, STEAL, TRY, TWO_OF_TWO, WRITE, explore, try_all};

        #[test]
        fn two_exclude_each_other_in_every_order() {
            try_all::<$server>(&[WRITE, READ, STEAL], &[WRITE, READ, TRY], NONE);
        }

        #[test]
        fn permits_stay_within_their_limit_in_every_order() {
            try_all::<$server>(&[ONE_OF_TWO, TWO_OF_TWO], &[ONE_OF_TWO], NONE);
        }

        #[test]
        fn permits_return_after_a_death_or_a_lost_answer() {
            try_all::<$server>(&[ONE_OF_TWO], &[TWO_OF_TWO], Faults { deaths: 1, ..NONE });
            try_all::<$server>(&[ONE_OF_TWO], &[TWO_OF_TWO], Faults { losses: 1, ..NONE });
        }

        #[test]
        fn whoever_asks_again_finds_what_it_left_as_it_is() {
            explore::<$server>(&[(&[WRITE, READ], 10), (&[TRY], 10)], NONE);
        }

        #[test]
        fn readers_with_different_times_to_live_depend_on_the_longest() {
            explore::<$server>(&[(&[READ], 10), (&[READ], 120)], NONE);
            explore::<$server>(
                &[(&[READ], 120), (&[READ], 10)],
                Faults {
                    withdrawals: 1,
                    ..NONE
                },
            );
        }

        #[test]
        fn a_call_given_up_at_any_moment_leaves_nothing() {
            try_all::<$server>(
                &[WRITE, READ, STEAL],
                &[WRITE, READ],
                Faults {
                    withdrawals: 1,
                    ..NONE
                },
            );
        }

        #[test]
        fn a_lost_answer_at_any_moment_costs_nothing() {
            try_all::<$server>(&[WRITE, READ, STEAL], &[READ], Faults { losses: 1, ..NONE });
        }

        #[test]
        fn two_thieves_leave_nothing_whichever_answer_is_lost() {
            try_all::<$server>(&[STEAL], &[STEAL], Faults { losses: 1, ..NONE });
        }

        #[test]
        fn a_death_at_any_moment_keeps_nobody_out() {
            try_all::<$server>(&[WRITE, READ, STEAL], &[WRITE], Faults { deaths: 1, ..NONE });
        }
    };
}
pub use in_every_order;
