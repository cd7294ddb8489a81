//! Mutated messages for everything that reads what others have written: users, servers, other processes.
//!
//! A target gets each message of its corpus, and then mutations of them: the same in each run, unless `IPC_MUTEX_TEST_SEED` chooses others.
//! `IPC_MUTEX_FUZZ` multiplies their number (1 by default). A message at which the target panics is printed as a line for the corpus.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// What stands for a length, a count or a time where that hurts.
const NUMBERS: [&str; 10] = [
    "-1",
    "0",
    "1",
    "255",
    "65537",
    "2147483648",
    "4294967296",
    "9223372036854775807",
    "18446744073709551615",
    "99999999999999999999",
];

fn number(name: &str) -> u64 {
    let text = std::env::var(name).ok();
    text.and_then(|text| text.parse().ok()).unwrap_or(1)
}

/// How many times as long as usual a random test runs.
pub fn scale() -> u64 {
    number("IPC_MUTEX_FUZZ")
}

/// The seed of a random test.
pub fn seed() -> u64 {
    number("IPC_MUTEX_TEST_SEED")
}

/// `corpus` has one message on each line, escaped as [`slice::escape_ascii`] does it.
pub fn fuzz(corpus: &str, mutations: u64, mut target: impl FnMut(&[u8])) {
    let corpus: Vec<Vec<u8>> = corpus.lines().map(unescaped).collect();
    let mut random = Random(seed().wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1);
    let mut attempt = |message: &[u8]| {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| target(message))) {
            eprintln!("for the corpus:\n{}", message.escape_ascii());
            resume_unwind(panic);
        }
    };
    corpus.iter().for_each(|message| attempt(message));
    for _ in 0..mutations * scale() {
        let mut message = corpus[random.below(corpus.len())].clone();
        for _ in 0..=random.below(3) {
            mutate(&mut message, &corpus, &mut random);
        }
        attempt(&message);
    }
}

fn mutate(message: &mut Vec<u8>, corpus: &[Vec<u8>], random: &mut Random) {
    let from = random.below(message.len() + 1);
    let to = message.len().min(from + random.below(9));
    match random.below(6) {
        0 if from < to => message[from] ^= 1 << random.below(8),
        1 if from < to => message[from] = random.below(256) as u8,
        2 => drop(message.drain(from..to)),
        3 => message.truncate(from),
        4 => {
            let other = &corpus[random.below(corpus.len())];
            let start = random.below(other.len() + 1);
            let end = other.len().min(start + random.below(40));
            message.splice(from..to, other[start..end].iter().copied());
        }
        _ => {
            let Some(start) = (from..message.len()).find(|&at| message[at].is_ascii_digit()) else {
                return;
            };
            let digits = message[start..].iter().take_while(|byte| byte.is_ascii_digit()).count();
            let number = NUMBERS[random.below(NUMBERS.len())];
            message.splice(start..start + digits, number.bytes());
        }
    }
}

fn unescaped(line: &str) -> Vec<u8> {
    let mut bytes = line.bytes();
    let mut message = Vec::new();
    while let Some(byte) = bytes.next() {
        message.push(match byte {
            b'\\' => match bytes.next() {
                Some(b'n') => b'\n',
                Some(b'r') => b'\r',
                Some(b't') => b'\t',
                Some(b'x') => {
                    let digits: String = bytes.by_ref().take(2).map(char::from).collect();
                    u8::from_str_radix(&digits, 16).unwrap()
                }
                other => other.unwrap(),
            },
            byte => byte,
        });
    }
    message
}

struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % end as u64) as usize
    }
}
