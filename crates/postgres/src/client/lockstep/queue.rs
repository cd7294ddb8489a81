//! Which requests go to the server next, and which replies go to the driver. No I/O.
//!
//! A *request* is what the driver sends up to a Query, Sync or Terminate. Requests of the extended protocol that have queued up leave as one
//! batch with one Sync, so concurrent calls still share a round trip. [`COMMIT`] replaces the Sync of every request but the last, and the driver gets a
//! ReadyForQuery in place of the replies to that commit. So each request keeps a transaction and an outcome of its own.

use std::collections::VecDeque;
use std::io;

/// Parse, Bind and Execute of `BEGIN`, and then of `COMMIT`. `BEGIN` takes over the implicit transaction; without it, the server would log a warning.
const COMMIT: [&[u8]; 6] = [
    b"P\0\0\0\x0d\0BEGIN\0\0\0",
    BIND,
    EXECUTE,
    b"P\0\0\0\x0e\0COMMIT\0\0\0",
    BIND,
    EXECUTE,
];
const BIND: &[u8] = b"B\0\0\0\x0c\0\0\0\0\0\0\0\0";
const EXECUTE: &[u8] = b"E\0\0\0\x09\0\0\0\0\0";
const SYNC: &[u8] = b"S\0\0\0\x04";
const ROLLBACK: &[u8] = b"Q\0\0\0\x0dROLLBACK\0";
/// ReadyForQuery outside a transaction.
const IDLE: &[u8] = b"Z\0\0\0\x05I";
/// The server completes each Parse, Bind, Close, Describe and Execute with one message of these types.
const COMPLETIONS: &[u8] = b"123TnCIs";

#[derive(Default)]
struct Request {
    /// Without the Sync.
    bytes: Vec<u8>,
    /// The number of messages in `bytes`.
    messages: usize,
    has_sync: bool,
}

#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum State {
    #[default]
    Idle,
    /// Idle in a transaction block that the driver has begun. Requests are sent one by one, because the [`COMMIT`] in a batch would end that block.
    InTransaction,
    /// The server works on the first request, and `behind` more of its batch follow.
    Busy { behind: usize, completions: usize },
    /// A cancel between `BEGIN` and `COMMIT` has left a failed transaction block.
    RollingBack,
}

#[derive(Default)]
pub struct Queue {
    pub to_server: VecDeque<u8>,
    pub to_driver: VecDeque<u8>,
    state: State,
    /// The unanswered requests, sent or not. After an error, the server skips the rest of the batch, so those requests must be sent again.
    requests: VecDeque<Request>,
    incomplete: Request,
    /// The bytes of a message that has not arrived whole yet, from the driver and from the server.
    from_driver: Vec<u8>,
    from_server: Vec<u8>,
}

impl Queue {
    /// Whether no request and no reply is under way.
    pub fn is_empty(&self) -> bool {
        self.requests.is_empty() && self.from_server.is_empty() && self.to_driver.is_empty()
    }

    pub fn driver_wrote(&mut self, bytes: &[u8]) -> io::Result<()> {
        let begun = std::mem::take(&mut self.from_driver);
        self.from_driver = split(begun, bytes, |message| self.add(message))?;
        Ok(())
    }

    pub fn server_wrote(&mut self, bytes: &[u8]) -> io::Result<()> {
        let begun = std::mem::take(&mut self.from_server);
        self.from_server = split(begun, bytes, |message| self.route(message))?;
        Ok(())
    }

    pub fn awaits_answer(&self) -> bool {
        matches!(self.state, State::Busy { .. } | State::RollingBack)
    }

    /// Moves the next batch to `to_server`, unless an earlier one is unanswered. Returns whether it did.
    pub fn dispatch(&mut self) -> bool {
        let behind = match self.state {
            _ if self.requests.is_empty() => return false,
            State::Busy { .. } | State::RollingBack => return false,
            State::InTransaction => 0,
            State::Idle => self.requests.iter().take_while(|each| each.has_sync).skip(1).count(),
        };
        for (at, request) in self.requests.range(..=behind).enumerate() {
            self.to_server.extend(&request.bytes);
            if at < behind {
                self.to_server.extend(COMMIT.concat());
            } else if request.has_sync {
                self.to_server.extend(SYNC);
            }
        }
        self.state = State::Busy { behind, completions: 0 };
        true
    }

    fn add(&mut self, message: &[u8]) {
        if message == SYNC {
            self.incomplete.has_sync = true;
        } else {
            self.incomplete.bytes.extend(message);
            self.incomplete.messages += 1;
        }
        if b"QSX".contains(&message[0]) {
            self.requests.push_back(std::mem::take(&mut self.incomplete));
        }
    }

    fn route(&mut self, message: &[u8]) {
        match (&mut self.state, message[0]) {
            (State::Busy { behind: 0, .. }, b'Z') => {
                self.answer(message);
                self.state = if message == IDLE {
                    State::Idle
                } else {
                    State::InTransaction
                };
            }
            (State::Busy { .. } | State::RollingBack, b'Z') if message == IDLE => {
                self.answer(message);
                self.state = State::Idle;
            }
            (State::Busy { .. } | State::RollingBack, b'Z') => {
                self.to_server.extend(ROLLBACK);
                self.state = State::RollingBack;
            }
            (State::Busy { behind, completions }, kind) if *behind > 0 && COMPLETIONS.contains(&kind) => {
                let own = self.requests[0].messages;
                *completions += 1;
                if *completions <= own {
                    self.to_driver.extend(message);
                } else if *completions == own + COMMIT.len() {
                    (*behind, *completions) = (*behind - 1, 0);
                    self.answer(IDLE);
                }
            }
            // This includes the replies to a rollback. They follow an error, after which the driver skips to the ReadyForQuery.
            _ => self.to_driver.extend(message),
        }
    }

    fn answer(&mut self, ready: &[u8]) {
        self.requests.pop_front();
        self.to_driver.extend(ready);
    }
}

/// Passes each whole message of `begun` and `more` to `take`, and returns the rest. A message has a type, and a length that counts itself.
fn split(mut begun: Vec<u8>, more: &[u8], mut take: impl FnMut(&[u8])) -> io::Result<Vec<u8>> {
    begun.extend(more);
    let mut rest = &begun[..];
    while let Some([_, length @ ..]) = rest.first_chunk::<5>() {
        let Ok(length @ 4..) = usize::try_from(i32::from_be_bytes(*length)) else {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "invalid message length"));
        };
        let Some(message) = rest.split_off(..=length) else {
            break;
        };
        take(message);
    }
    Ok(if rest.len() < begun.len() { rest.to_vec() } else { begun })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Empty messages by their types. `Z`, `z` and `!` are a ReadyForQuery that is idle, in a transaction, and in a failed one.
    fn messages(types: &str) -> Vec<u8> {
        let message = |kind| match kind {
            b'Z' => IDLE.to_vec(),
            b'z' => b"Z\0\0\0\x05T".to_vec(),
            b'!' => b"Z\0\0\0\x05E".to_vec(),
            kind => vec![kind, 0, 0, 0, 4],
        };
        types.bytes().flat_map(message).collect()
    }

    fn types(bytes: &mut VecDeque<u8>) -> String {
        let mut types = String::new();
        let rest = split(bytes.drain(..).collect(), &[], |message| types.push(message[0].into()));
        assert!(rest.unwrap().is_empty());
        types
    }

    /// Each step has what the server says, and what the driver and the server then get. All input comes byte by byte.
    fn check(requests: &str, steps: &[[&str; 3]]) {
        let mut queue = Queue::default();
        for byte in messages(requests) {
            queue.driver_wrote(&[byte]).unwrap();
        }
        for [replies, expected @ ..] in steps {
            for byte in messages(replies) {
                queue.server_wrote(&[byte]).unwrap();
            }
            queue.dispatch();
            assert_eq!([&mut queue.to_driver, &mut queue.to_server].map(types), *expected);
        }
        assert!(queue.is_empty());
    }

    #[test]
    fn an_error_is_no_answer_before_its_ready_for_query() {
        check(
            "QQ",
            &[["", "", "Q"], ["E", "E", ""], ["Z", "Z", "Q"], ["CZ", "CZ", ""]],
        );
    }

    #[test]
    fn a_request_of_a_batch_is_answered_after_its_own_commit() {
        let steps = [
            ["", "", "BEPBEPBECS"],
            ["2DC12C12N", "2DCN", ""],
            ["C3Z", "Z3Z", "Q"],
            ["CZ", "CZ", ""],
        ];
        check("BESCSQ", &steps);
    }

    #[test]
    fn only_the_requests_behind_a_failed_one_are_sent_again() {
        let steps = [
            ["", "", "EPBEPBEDPBEPBECS"],
            ["C12C12CEZ", "CZEZ", "CS"],
            ["3Z", "3Z", ""],
        ];
        check("ESDSCS", &steps);
    }

    #[test]
    fn a_cancelled_commit_fails_its_request_and_is_rolled_back() {
        let steps = [
            ["", "", "EPBEPBECS"],
            ["C12CE!", "CE", "Q"],
            ["E!", "E", "Q"],
            ["CZ", "CZ", "CS"],
            ["3Z", "3Z", ""],
        ];
        check("ESCS", &steps);
    }

    #[test]
    fn no_batch_commits_a_transaction_of_the_driver() {
        check(
            "QESES",
            &[["", "", "Q"], ["Cz", "CZ", "ES"], ["E!", "EZ", "ES"], ["E!", "EZ", ""]],
        );
    }

    #[test]
    fn an_impossible_length_is_an_error() {
        for reply in [b"Z\0\0\0\x03", b"Z\xff\xff\xff\xff"] {
            assert!(Queue::default().server_wrote(reply).is_err());
        }
    }
}
