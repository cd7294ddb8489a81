//! Sends seeded requests through a [`Lockstep`] to a [model of the server](server), and checks each answer when it arrives.

mod server;

use super::{Linger, Lockstep, Switch};
use futures_util::FutureExt;
use server::Server;
use std::hash::{DefaultHasher, Hasher};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Few enough that no request's number is a capital letter.
const REQUESTS: u8 = 24;
/// A run that takes more steps has stalled.
const STEPS: usize = 20_000;

/// The types of a request's messages, its statement, and the types of its replies if it succeeds.
type Shape = (&'static str, &'static str, &'static str);
const WRITE: Shape = ("PBDES", "WRITE", "12tTDDC");
const OTHERS: [Shape; 7] = [
    ("PBDES", "", "12tnI"),
    ("PDS", "WRITE", "1tT"),
    ("CS", "", "3"),
    ("Q", "WRITE", "DDC"),
    ("Q", "START", "C"),
    ("Q", "END", "C"),
    ("Q", "END", "C"),
];

#[derive(Default)]
struct Dice(DefaultHasher);

impl Dice {
    fn new(seed: usize) -> Self {
        let mut dice = Self::default();
        dice.0.write_usize(seed);
        dice
    }

    fn below(&mut self, limit: usize) -> usize {
        self.0.write_u8(0);
        usize::try_from(self.0.finish() % limit as u64).unwrap()
    }

    fn one_in(&mut self, odds: usize) -> bool {
        self.below(odds) == 0
    }

    /// From one byte to several requests.
    fn chunk(&mut self) -> usize {
        let longest = 1 << self.below(10);
        1 + self.below(longest)
    }
}

fn message(kind: u8, body: &[u8]) -> Vec<u8> {
    [&[kind][..], &u32::try_from(body.len() + 4).unwrap().to_be_bytes(), body].concat()
}

fn take_message(bytes: &mut Vec<u8>) -> Option<(u8, Vec<u8>)> {
    let [kind, length @ ..] = *bytes.first_chunk::<5>()?;
    let last = u32::from_be_bytes(length) as usize;
    (last < bytes.len()).then(|| (kind, bytes.drain(..=last).skip(5).collect()))
}

fn request(number: u8, (kinds, statement, _): Shape) -> Vec<u8> {
    let body = [&[b'#', number], statement.as_bytes()].concat();
    Vec::from_iter(
        kinds
            .bytes()
            .flat_map(|kind| message(kind, if kind == b'S' { &[] } else { &body })),
    )
}

/// The driver ignores what lies between an error and its ReadyForQuery.
fn check_answer(server: &Server, number: u8, (.., expected): Shape, replies: &str) {
    let has_failed = server.failed.contains(&number);
    match replies.split_once('E') {
        Some((before, _)) => assert!(has_failed && expected.starts_with(before), "{replies}"),
        None => assert_eq!((has_failed, replies), (false, expected)),
    }
    if expected.contains('D') && !server.undecided.contains(&number) {
        assert_eq!(
            server.committed.contains(&number),
            !has_failed,
            "the commit of request {number}"
        );
    }
}

async fn run(seed: usize) -> Server {
    let (mut dice, switch) = (Dice::new(seed), Switch::default());
    switch.set(true);
    let mut lockstep = Lockstep::new(Server::new(Dice::new(!seed), [6, 25, 200][seed % 3]), switch);
    let shapes = Vec::from_iter((0..REQUESTS).map(|_| *OTHERS.get(dice.below(20)).unwrap_or(&WRITE)));
    let mut unsent = Vec::from_iter((0..).zip(&shapes).flat_map(|(number, shape)| request(number, *shape)));
    let (mut received, mut replies, mut answered, mut notices) = (Vec::new(), String::new(), 0, 0);
    for _ in 0..STEPS {
        match dice.below(8) {
            0 => {
                let chunk = Vec::from_iter(unsent.drain(..dice.chunk().min(unsent.len())));
                lockstep.write_all(&chunk).await.unwrap();
            }
            1 | 2 => {
                // Its delay depends on the clock. The dice delay batches instead.
                lockstep.linger = Linger::default();
                lockstep.flush().now_or_never().transpose().unwrap();
            }
            _ => {
                let mut chunk = vec![0; dice.chunk()];
                let count = lockstep.read(&mut chunk).now_or_never().map_or(0, Result::unwrap);
                received.extend(&chunk[..count]);
            }
        }
        while let Some((kind, body)) = take_message(&mut received) {
            match kind {
                b'N' => notices += 1,
                b'Z' => {
                    check_answer(&lockstep.stream, answered, shapes[usize::from(answered)], &replies);
                    replies.clear();
                    answered += 1;
                }
                _ => {
                    assert_eq!(body, [answered], "the reply of another request");
                    replies.push(kind.into());
                }
            }
        }
        if answered == REQUESTS {
            assert!(lockstep.queue.is_empty() && received.is_empty() && replies.is_empty());
            assert_eq!(notices, lockstep.stream.notices);
            return lockstep.stream;
        }
    }
    panic!("request {answered} got no answer");
}

#[tokio::test]
async fn each_request_gets_one_answer_in_order_and_commits_at_most_once_without_pipelining() {
    let mut rollbacks = 0;
    for seed in 0..500 {
        let server = tokio::spawn(run(seed)).await.unwrap_or_else(|_| panic!("seed {seed}"));
        for numbers in [&server.executed, &server.committed] {
            assert!(numbers.is_sorted_by(|a, b| a < b), "seed {seed}: {numbers:?}");
        }
        rollbacks += server.rollbacks;
    }
    assert!(rollbacks > 0, "no cancel has hit the commit of a batch");
}
