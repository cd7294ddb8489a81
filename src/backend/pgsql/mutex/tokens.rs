//! Fencing tokens, drawn in rounds. A commit cannot be taken back and may take long. So one round is under way at a time, its commit serves all locks that
//! asked before it began, and a caller that leaves before its round costs nothing.

use super::key::Key;
use crate::error::{Error, Kind, Result};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use tokio::sync::oneshot;

/// Where tokens come from.
pub trait Source: 'static {
    /// What the source needs to know of a caller.
    type Holder;

    /// Exactly `count` growing tokens, each larger than all before.
    async fn draw(&self, count: usize, holders: &[&Self::Holder]) -> Result<Vec<u64>>;
}

struct Caller<S: Source> {
    key: Key,
    holder: S::Holder,
    answer: oneshot::Sender<Result<u64>>,
}

/// A token that has been ordered. Dropping the ticket withdraws the order.
pub struct Ticket(oneshot::Receiver<Result<u64>>);

impl Ticket {
    pub async fn token(self) -> Result<u64> {
        let ended = |_| Error::new(Kind::Connect, "the connection was closed");
        self.0.await.map_err(ended)?
    }
}

pub struct Tokens<S: Source> {
    source: S,
    waiting: RefCell<Vec<Caller<S>>>,
    is_drawing: Cell<bool>,
}

impl<S: Source> Tokens<S> {
    pub fn new(source: S) -> Rc<Self> {
        Rc::new(Self {
            source,
            waiting: RefCell::default(),
            is_drawing: Cell::new(false),
        })
    }

    /// Orders a token, which is drawn after this call.
    pub fn order(self: &Rc<Self>, key: Key, holder: S::Holder) -> Ticket {
        let (answer, answered) = oneshot::channel();
        let mut waiting = self.waiting.take();
        // Before the list grows: a round may last for as long as a standby is away.
        if waiting.len() == waiting.capacity() {
            waiting.retain(|caller| !caller.answer.is_closed());
        }
        waiting.push(Caller { key, holder, answer });
        self.waiting.replace(waiting);
        if !self.is_drawing.replace(true) {
            // It goes on when its callers give up: with short timeouts, nobody else would find out that the session is silent.
            tokio::task::spawn_local(self.clone().serve());
        }
        Ticket(answered)
    }

    async fn serve(self: Rc<Self>) {
        loop {
            let round = self.next_round();
            let Some(last) = round.iter().map(|(at, _)| *at).max() else {
                return self.is_drawing.set(false);
            };
            let holders: Vec<_> = round.iter().map(|(_, caller)| &caller.holder).collect();
            let tokens = self.source.draw(last + 1, &holders).await;
            for (at, caller) in round {
                let _ = caller
                    .answer
                    .send(tokens.as_ref().map(|tokens| tokens[at]).map_err(Clone::clone));
            }
        }
    }

    /// Takes the waiting callers, and numbers them per lock: readers get a token each.
    fn next_round(&self) -> Vec<(usize, Caller<S>)> {
        let mut counts = HashMap::<Key, usize>::new();
        let callers = self.waiting.take().into_iter().filter(|each| !each.answer.is_closed());
        let numbered = |caller: Caller<S>| {
            let count = counts.entry(caller.key).or_default();
            (std::mem::replace(count, *count + 1), caller)
        };
        callers.map(numbered).collect()
    }
}
