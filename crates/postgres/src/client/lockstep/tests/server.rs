//! A model of a server session and its socket. Any message can fail, and any read or write can be short.

use super::{Dice, message, take_message};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The status in a ReadyForQuery.
#[derive(Default, Clone, Copy, PartialEq)]
enum Status {
    #[default]
    Idle,
    InBlock,
    Failed,
}

/// The messages of the driver and their replies carry the number of their request.
#[derive(Default)]
pub struct Server {
    dice: Dice,
    /// One in so many messages fails.
    failure_odds: usize,
    pub executed: Vec<u8>,
    pub committed: Vec<u8>,
    pub failed: Vec<u8>,
    /// Requests whose answer does not tell their fate: they were in the driver's transaction block, or cancelled after their commit.
    pub undecided: Vec<u8>,
    pub notices: usize,
    pub rollbacks: usize,
    request: u8,
    statement: Vec<u8>,
    uncommitted: Vec<u8>,
    status: Status,
    is_drivers_block: bool,
    skips_to_sync: bool,
    input: Vec<u8>,
    output: Vec<u8>,
    /// How much of `output` is left up to the end of a ReadyForQuery.
    unread: usize,
}

impl Server {
    pub fn new(dice: Dice, failure_odds: usize) -> Self {
        Self {
            dice,
            failure_odds,
            ..Self::default()
        }
    }

    fn receive(&mut self, kind: u8, body: &[u8]) {
        if self.dice.one_in(10) {
            self.notices += 1;
            self.reply(b"N");
        }
        if !self.skips_to_sync {
            self.process(kind, body);
        }
        if b"QS".contains(&kind) {
            if self.status == Status::Idle {
                self.commit();
            }
            self.skips_to_sync = false;
            self.output.extend(message(b'Z', &[b"ITE"[self.status as usize]]));
            self.unread = self.output.len();
        }
    }

    fn process(&mut self, kind: u8, body: &[u8]) {
        if let [b'#', request, ..] = body {
            self.request = *request;
        }
        if b"PQ".contains(&kind) {
            self.statement = body.iter().copied().filter(u8::is_ascii_uppercase).collect();
        }
        let ends_block = kind == b'Q' && matches!(&self.statement[..], b"END" | b"ROLLBACK");
        if self.dice.one_in(self.failure_odds) || self.status == Status::Failed && !ends_block {
            return self.fail();
        }
        match kind {
            b'P' => self.reply(b"1"),
            b'B' => self.reply(b"2"),
            b'C' => self.reply(b"3"),
            b'D' if self.statement == b"WRITE" => self.reply(b"tT"),
            b'D' => self.reply(b"tn"),
            b'E' | b'Q' => self.execute(),
            _ => assert_eq!(kind, b'S'),
        }
    }

    /// The driver's transaction blocks use `START` and `END`.
    fn execute(&mut self) {
        match &self.statement[..] {
            b"" => return self.reply(b"I"),
            b"WRITE" => {
                self.executed.push(self.request);
                self.uncommitted.push(self.request);
                self.undecided.extend(self.is_drivers_block.then_some(self.request));
                self.reply(b"DD");
                if self.dice.one_in(self.failure_odds) {
                    return self.fail();
                }
            }
            b"START" => (self.status, self.is_drivers_block) = (Status::InBlock, true),
            b"END" => self.commit(),
            _ if self.is_drivers_block => panic!("a batch has interfered with the driver's transaction"),
            b"BEGIN" => self.status = Status::InBlock,
            b"COMMIT" => {
                self.commit();
                if self.dice.one_in(self.failure_odds) {
                    self.undecided.push(self.request);
                    return self.fail();
                }
            }
            other => {
                assert_eq!(other, b"ROLLBACK");
                self.rollbacks += 1;
                self.uncommitted.clear();
                self.status = Status::Idle;
            }
        }
        self.reply(b"C");
    }

    fn commit(&mut self) {
        self.committed.append(&mut self.uncommitted);
        (self.status, self.is_drivers_block) = (Status::Idle, false);
    }

    fn fail(&mut self) {
        self.failed.push(self.request);
        self.uncommitted.clear();
        self.skips_to_sync = true;
        if self.status == Status::InBlock {
            self.status = Status::Failed;
        }
        self.reply(b"E");
    }

    fn reply(&mut self, kinds: &[u8]) {
        self.output
            .extend(kinds.iter().flat_map(|kind| message(*kind, &[self.request])));
    }
}

impl AsyncRead for Server {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.output.is_empty() || self.dice.one_in(3) {
            return Poll::Pending;
        }
        let count = self.dice.chunk().min(self.output.len()).min(buf.remaining());
        buf.put_slice(self.output.drain(..count).as_slice());
        self.unread = self.unread.saturating_sub(count);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Server {
    fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        if self.dice.one_in(3) {
            return Poll::Pending;
        }
        let count = self.dice.chunk().min(buf.len());
        for byte in &buf[..count] {
            assert_eq!(
                self.unread, 0,
                "a message has left before the last ReadyForQuery arrived"
            );
            self.input.push(*byte);
            if let Some((kind, body)) = take_message(&mut self.input) {
                self.receive(kind, &body);
            }
        }
        Poll::Ready(Ok(count))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
