//! Gathers concurrent calls, sends them as one message, and distributes the answers.
//!
//! No call is delayed to fill a batch. A batch leaves when the tasks that are ready have run and fewer than `at_once` batches are under way. Batches begin
//! in the order of the calls. Each runs in a task of its own, so a caller that gives up cuts off no message.

use futures_util::FutureExt;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::iter::from_fn;
use std::panic::AssertUnwindSafe;
use std::rc::Rc;
use tokio::sync::oneshot;
use tokio::task::spawn_local;

/// One kind of message that carries several calls.
pub trait Exchange: Sized + 'static {
    type Item;
    type Answer;

    /// Whether a call is sent although its caller has given up, as a release must be.
    const SENDS_ABANDONED: bool = false;

    /// How many of the first `waiting` items fit into one message. One item is always sent.
    fn fitting<'a>(&self, waiting: impl Iterator<Item = &'a Self::Item>) -> usize {
        waiting.count()
    }

    /// Sends a batch, which is never empty, and answers its parts. The caller of a dropped part receives an error.
    fn send(&self, parts: Vec<Part<Self>>) -> impl Future<Output = ()>;
}

/// One call in a batch.
pub struct Part<E: Exchange> {
    pub item: E::Item,
    caller: oneshot::Sender<E::Answer>,
}

impl<E: Exchange> Part<E> {
    pub fn answer(self, answer: E::Answer) {
        // The caller may have given up.
        let _ = self.caller.send(answer);
    }

    /// Whether the caller has given up.
    pub fn is_abandoned(&self) -> bool {
        self.caller.is_closed()
    }

    /// Resolves when the caller gives up.
    pub async fn abandoned(&mut self) {
        self.caller.closed().await;
    }
}

pub struct Batcher<E: Exchange> {
    pub exchange: E,
    waiting: RefCell<VecDeque<Part<E>>>,
    /// How many more batches may be under way.
    free_turns: Cell<usize>,
    /// Whether a task is about to take the next batch.
    is_gathering: Cell<bool>,
}

impl<E: Exchange> Batcher<E> {
    /// `at_once` batches may be under way; `usize::MAX` never waits for an answer.
    pub fn new(exchange: E, at_once: usize) -> Rc<Self> {
        Rc::new(Self {
            exchange,
            waiting: RefCell::default(),
            free_turns: Cell::new(at_once),
            is_gathering: Cell::new(false),
        })
    }

    /// Gives `item` its place now, in a batch that leaves after this call. Dropping the receiver abandons the call.
    pub fn submit(self: &Rc<Self>, item: E::Item) -> oneshot::Receiver<E::Answer> {
        let (caller, answer) = oneshot::channel();
        let mut waiting = self.waiting.take();
        // While a server is silent, callers keep timing out and new ones arrive. Unless their abandoned calls were dropped here, the list would grow forever.
        if waiting.len() == waiting.capacity() {
            waiting.retain(Self::is_wanted);
            waiting.reserve(waiting.len());
        }
        waiting.push_back(Part { item, caller });
        self.waiting.replace(waiting);
        self.gather();
        answer
    }

    /// As [`Batcher::submit`], but ahead of all waiting calls. For the repetition of a call that has already waited for its turn.
    pub fn submit_first(self: &Rc<Self>, item: E::Item) -> oneshot::Receiver<E::Answer> {
        let answer = self.submit(item);
        self.waiting.borrow_mut().rotate_right(1);
        answer
    }

    fn is_wanted(part: &Part<E>) -> bool {
        E::SENDS_ABANDONED || !part.is_abandoned()
    }

    fn gather(self: &Rc<Self>) {
        if self.free_turns.get() > 0 && !self.waiting.borrow().is_empty() && !self.is_gathering.replace(true) {
            spawn_local(self.clone().send_next());
        }
    }

    async fn send_next(self: Rc<Self>) {
        let parts = self.next_batch();
        self.is_gathering.set(false);
        if parts.is_empty() {
            return;
        }
        self.free_turns.update(|turns| turns - 1);
        self.gather();
        // If `send` panics, for example at an answer, only this batch fails. `free_turns` must still go up again, or later batches could wait forever.
        let _ = AssertUnwindSafe(self.exchange.send(parts)).catch_unwind().await;
        self.free_turns.update(|turns| turns + 1);
        self.gather();
    }

    fn next_batch(&self) -> Vec<Part<E>> {
        let mut waiting = self.waiting.take();
        let wanted = waiting.iter().filter(|part| Self::is_wanted(part));
        let count = self.exchange.fitting(wanted.map(|part| &part.item)).max(1);
        let parts = from_fn(|| waiting.pop_front())
            .filter(Self::is_wanted)
            .take(count)
            .collect();
        // An empty list is dropped and not put back, which frees the memory that a burst of calls has left in it.
        if !waiting.is_empty() {
            self.waiting.replace(waiting);
        }
        parts
    }
}

#[cfg(test)]
mod tests;
