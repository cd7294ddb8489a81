//! What processes do at a table, as values: done at random, and compared.

use super::*;
use ipc_mutex_core::mode::Permits;

pub const SEED: u64 = 1000;
pub const SLOTS_USED: u32 = 4;
pub const IDS: u32 = 3;

/// A table with its threads, each a process of its own, whose epoch and pid are its slot's number.
#[allow(unsafe_code, reason = "plain words stand in for mapped memory")]
pub fn table() -> Table {
    // The system gives only the pages that are written to, as with a file.
    let words: &'static mut [u32] = vec![0; WORDS].leak();
    // SAFETY: both types have the same layout, and nobody else has the memory.
    let words = unsafe { std::slice::from_raw_parts(words.as_mut_ptr().cast::<AtomicU32>(), WORDS) };
    let table = Table::new(Memory::new(words), Box::new(|_, _| true));
    table.format(SEED);
    for number in 1..=SLOTS_USED {
        join(&table, number);
    }
    table
}

pub fn join(table: &Table, number: u32) {
    let process = Process {
        epoch: number,
        pid: number,
        space: 7,
    };
    assert_eq!(table.join(process, 0, "host"), Ok(number));
}

/// Longer than one record of text.
pub fn name(id: u32) -> String {
    format!("{}-{id}", "long".repeat(30))
}

/// The mutexes of all slots at all locks.
pub type Mutexes = HashMap<(u32, u32), Handle>;

pub fn open(table: &Table, slot: u32, mutexes: &mut Mutexes) {
    for id in 0..IDS {
        let opened = table.open(&name(id), slot, Some("label")).unwrap();
        mutexes.insert((slot, id), opened.handle);
    }
}

pub fn opened(table: &Table) -> Mutexes {
    let mut mutexes = Mutexes::new();
    for slot in 1..=SLOTS_USED {
        open(table, slot, &mut mutexes);
    }
    mutexes
}

/// All words but those of the log, as far as these tests use them.
pub fn dump(table: &Table) -> Vec<u32> {
    for place in table.places().unwrap() {
        // A process that dies before it has a lock may leave the word to the next one.
        table.deflate(place).unwrap();
    }
    let used = (0..UNDO)
        .filter(|at| *at != UNDO_COUNT)
        .chain(SLOTS..SLOTS + 8 * SLOT_WORDS)
        .chain(BUCKETS..BUCKETS + BUCKET_COUNT)
        .chain(PLACES..PLACES + 16 * PLACE_WORDS)
        .chain(HANDLES..HANDLES + 64 * HANDLE_WORDS)
        .chain(REQUESTS..REQUESTS + 64 * REQUEST_WORDS)
        .chain(TEXTS..TEXTS + 64 * TEXT_WORDS);
    used.map(|at| table.memory.load(at).unwrap()).collect()
}

impl Table {
    /// The token of a slot's request if it holds; `Some(None)` if it waits, `None` if there is no such request any more.
    pub fn state(&self, ticket: Ticket, slot: u32) -> Result<Option<Option<Token>>> {
        match self.find_request(ticket, slot)? {
            Some(at) if self.memory.load(at + REQUEST_STATE)? != STOLEN => self.token_of(ticket, slot).map(Some),
            _ => Ok(None),
        }
    }
}

/// Small numbers that are the same in each run, unless `IPC_MUTEX_TEST_SEED` chooses others.
pub struct Random(pub u64);

impl Random {
    pub fn new(start: u64) -> Self {
        Self((start ^ (ipc_mutex_core::fuzz::seed().wrapping_sub(1) << 24)).max(1))
    }

    pub fn below(&mut self, end: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % end as u64) as usize
    }
}

#[derive(Clone, Copy, Debug)]
pub enum Step {
    Request(u32, u32, Mode, Attempt),
    Release(Ticket, u32),
    Cancel(Ticket, u32),
    Gone(u32),
}

#[derive(Debug, PartialEq)]
pub enum Said {
    Asked(Outcome),
    Released(bool),
    Cancelled(Cancelled<()>),
    Gone,
}

pub fn act(table: &Table, mutexes: &mut Mutexes, step: Step, news: &mut Vec<u32>) -> Said {
    match step {
        Step::Request(id, slot, mode, attempt) => {
            let ask = Ask {
                handle: mutexes[&(slot, id)],
                slot,
                mode,
                attempt,
            };
            Said::Asked(table.request(ask, &|_| true, news).unwrap().0)
        }
        Step::Release(ticket, slot) => {
            let is_held = table.state(ticket, slot).unwrap().flatten().is_some();
            Said::Released(is_held && table.finish(ticket, slot, news).unwrap())
        }
        Step::Cancel(ticket, slot) => Said::Cancelled(match table.state(ticket, slot).unwrap() {
            None => Cancelled::Unknown,
            Some(Some(_)) => Cancelled::AlreadyGranted,
            Some(None) => {
                assert!(table.finish(ticket, slot, news).unwrap());
                Cancelled::Withdrawn(())
            }
        }),
        Step::Gone(slot) => {
            table.gone(slot, news).unwrap();
            join(table, slot);
            open(table, slot, mutexes);
            Said::Gone
        }
    }
}

pub fn granted(table: &Table, slot: u32) -> Vec<Ticket> {
    let heard = table.hear(slot, &mut Vec::new()).unwrap();
    heard
        .into_iter()
        .map(|news| match news {
            News::Granted(ticket) => ticket,
            News::Stolen(..) => panic!("{news:?}"),
        })
        .collect()
}

/// Whom the others have granted something: ticket, slot and token, in the order of the tokens.
pub fn heard(table: &Table, news: &[u32]) -> Vec<(Ticket, u32, u64)> {
    let mut heard = Vec::new();
    for slot in 1..=SLOTS_USED {
        let tickets = granted(table, slot);
        assert_eq!(tickets.len(), news.iter().filter(|of| **of == slot).count());
        heard.extend(tickets.into_iter().map(|ticket| {
            let token = table.state(ticket, slot).unwrap().flatten().unwrap();
            (ticket, slot, token.0)
        }));
    }
    heard.sort_by_key(|one| one.2);
    heard
}

pub fn choose(random: &mut Random, known: &[(Ticket, u32)]) -> Step {
    let slot = random.below(SLOTS_USED as usize) as u32 + 1;
    let (ticket, owner) = match known.len() {
        0 => (Ticket::from_u64(1).unwrap(), 1),
        count => known[random.below(count)],
    };
    let owner = if random.below(10) == 0 { slot } else { owner };
    match random.below(20) {
        0 => Step::Gone(slot),
        1..=8 => {
            let mode = if random.below(2) == 0 {
                Mode::Shared
            } else {
                Mode::Exclusive
            };
            let attempt = if random.below(4) == 0 {
                Attempt::Try
            } else {
                Attempt::Wait
            };
            let id = random.below(IDS as usize) as u32;
            // The last id is a semaphore.
            let permits =
                Permits::new(1 + random.below(3) as u32, 4 + random.below(2) as u32).filter(|_| id == IDS - 1);
            Step::Request(id, slot, permits.map_or(mode, Mode::Permits), attempt)
        }
        9..=15 => Step::Release(ticket, owner),
        _ => Step::Cancel(ticket, owner),
    }
}
