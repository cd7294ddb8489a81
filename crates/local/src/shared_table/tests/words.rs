//! Locks that are taken and released by their words between any two writes of others who use the table, and who may die there.

#[path = "../../../tests/words/mod.rs"]
pub mod twin;

use super::*;
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::atomic::Ordering::SeqCst;

/// The memory as JavaScript sees it.
pub struct Words(pub &'static [AtomicU32]);

impl twin::Memory for Words {
    fn load(&self, at: usize) -> u32 {
        self.0[at].load(SeqCst)
    }
    fn store(&self, at: usize, value: u32) {
        self.0[at].store(value, SeqCst);
    }
    fn compare_exchange(&self, at: usize, from: u32, to: u32) -> u32 {
        self.0[at]
            .compare_exchange(from, to, SeqCst, SeqCst)
            .unwrap_or_else(|seen| seen)
    }
    fn now(&self) -> u64 {
        1
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum State {
    Idle,
    HoldsByWord,
    /// Has left, and has to tell the table.
    Leaves,
    Waits(Ticket, Mode),
    Holds(Ticket, Mode),
    Dead,
}

/// A process with one mutex of the lock.
struct Actor {
    word: twin::Word,
    state: State,
}

struct World {
    table: Rc<Table>,
    words: Words,
    actors: Vec<Actor>,
    random: Random,
}

const ACTORS: u32 = 4;

impl World {
    fn new(seed: u64) -> Self {
        let table = Rc::new(table());
        let words = Words(table.memory.all());
        let actors = (1..=ACTORS).map(|slot| Actor::open(&table, slot)).collect();
        let random = Random::new(seed);
        Self {
            table,
            words,
            actors,
            random,
        }
    }

    /// What the threads of JavaScript do without the table.
    fn by_word(&mut self) {
        let Self {
            words, actors, random, ..
        } = self;
        let actor = &mut actors[random.below(ACTORS as usize)];
        match actor.state {
            State::Idle if actor.word.take(words) => actor.state = State::HoldsByWord,
            State::HoldsByWord => {
                actor.state = if actor.word.free(words) {
                    State::Idle
                } else {
                    State::Leaves
                };
            }
            _ => {}
        }
        self.check();
    }

    fn check(&self) {
        let held = self.actors.iter().filter_map(|actor| match actor.state {
            State::HoldsByWord => Some(Mode::Exclusive),
            State::Holds(_, mode) => Some(mode),
            _ => None,
        });
        let held: Vec<Mode> = held.collect();
        assert!(
            held.len() < 2 || held.iter().all(|mode| *mode == Mode::Shared),
            "{:?}",
            self.actors.iter().map(|actor| actor.state).collect::<Vec<_>>()
        );
    }

    /// Who has been granted something hears of it, but for one that is inside a call.
    fn hear(&mut self) {
        for slot in 1..=ACTORS {
            let actor = &mut self.actors[slot as usize - 1];
            if let State::Waits(ticket, mode) = actor.state
                && granted(&self.table, slot).contains(&ticket)
            {
                actor.state = State::Holds(ticket, mode);
            }
        }
        self.check();
    }
}

impl Actor {
    fn open(table: &Table, slot: u32) -> Self {
        let opened = table.open("lock", slot, None).unwrap();
        let word = twin::Word {
            at: opened.word,
            handle: opened.handle.0,
            sign: opened.sign,
            owner: slot,
        };
        Self {
            word,
            state: State::Idle,
        }
    }
}

/// One call of an actor, with the others between its writes. Returns whether it died in it.
fn call(world: &Rc<RefCell<World>>, dies: Option<u32>) -> bool {
    let (table, at, state, handle, random) = {
        let mut world = world.borrow_mut();
        let at = world.random.below(ACTORS as usize);
        let random = world.random.below(8);
        let Actor { state, word } = &world.actors[at];
        (Rc::clone(&world.table), at, *state, Handle(word.handle), random)
    };
    let slot = at as u32 + 1;
    let dead: Vec<u32> = (1..=ACTORS)
        .filter(|slot| world.borrow().actors[*slot as usize - 1].state == State::Dead)
        .collect();
    let others = Rc::clone(world);
    let busy = State::Dead;
    // Nobody else speaks for this one meanwhile.
    world.borrow_mut().actors[at].state = busy;
    MEANWHILE.set(Some(Box::new(move || {
        let mut world = others.borrow_mut();
        if world.random.below(4) == 0 {
            world.by_word();
        }
    })));
    let mut news = Vec::new();
    let mut act = || {
        table.memory.roll_back().unwrap();
        match state {
            State::Idle => {
                let mode = if random < 3 { Mode::Shared } else { Mode::Exclusive };
                let attempt = if random % 3 == 0 { Attempt::Try } else { Attempt::Wait };
                let ask = Ask {
                    handle,
                    slot,
                    mode,
                    attempt,
                };
                let alive = |epoch: u32| !dead.contains(&epoch);
                let (outcome, before) = table.request(ask, &alive, &mut news).unwrap();
                match outcome {
                    Outcome::Granted(ticket, _) => State::Holds(ticket, mode),
                    Outcome::Queued(ticket) => {
                        // Their deaths must be heard of.
                        for (other, slot) in world.borrow().actors.iter().zip(1..) {
                            let is_before = !matches!(other.state, State::Idle | State::Dead);
                            assert!(!is_before || before.iter().any(|process| process.epoch == slot));
                        }
                        State::Waits(ticket, mode)
                    }
                    Outcome::Busy => State::Idle,
                }
            }
            State::HoldsByWord | State::Leaves => {
                assert!(
                    table.release_fast(handle, slot, &mut news).unwrap(),
                    "a hold that nobody knows"
                );
                State::Idle
            }
            State::Holds(ticket, _) | State::Waits(ticket, _) => {
                assert!(
                    table.finish(ticket, slot, &mut news).unwrap(),
                    "a request that nobody knows"
                );
                State::Idle
            }
            State::Dead => State::Dead,
        }
    };
    let after = match dies {
        Some(steps) => cut(steps, &mut act),
        None => Some(act()),
    };
    MEANWHILE.set(None);
    let mut world = world.borrow_mut();
    world.actors[at].state = after.unwrap_or(State::Dead);
    world.check();
    if after.is_some() {
        world.hear();
    }
    after.is_none()
}

#[test]
fn whoever_dies_and_whatever_others_do_by_the_word_nobody_shares_the_lock_and_nobody_is_forgotten() {
    let (mut waits, mut deaths) = (0, 0);
    for seed in 1..=400 {
        let world = Rc::new(RefCell::new(World::new(seed * 0x9e37_79b9)));
        for _ in 0..150 * ipc_mutex_core::fuzz::scale() {
            let dies = {
                let random = &mut world.borrow_mut().random;
                (random.below(6) == 0).then(|| random.below(90) as u32)
            };
            deaths += u32::from(call(&world, dies));
            let mut world = world.borrow_mut();
            waits += world
                .actors
                .iter()
                .filter(|actor| matches!(actor.state, State::Waits(..)))
                .count();
            world.by_word();
            if world.random.below(5) > 0 {
                continue;
            }
            // Whoever waits hears of the deaths.
            let table = Rc::clone(&world.table);
            table.memory.roll_back().unwrap();
            for slot in 1..=ACTORS {
                if world.actors[slot as usize - 1].state == State::Dead {
                    table.gone(slot, &mut Vec::new()).unwrap();
                    join(&table, slot);
                    world.actors[slot as usize - 1] = Actor::open(&table, slot);
                }
            }
            world.hear();
            let is = |wanted: fn(&State) -> bool| world.actors.iter().any(|actor| wanted(&actor.state));
            assert!(
                !is(|state| matches!(state, State::Waits(..)))
                    || is(|state| matches!(state, State::HoldsByWord | State::Holds(..) | State::Leaves)),
                "somebody waits for nobody"
            );
        }
    }
    println!("{deaths} deaths");
    assert!(waits > 1000 && deaths > 1000, "{waits} waits");
}
