//! Fencing tokens, drawn in rounds. A commit cannot be taken back and may take long. So one round is under way at a time, its commit serves all locks that
//! were granted before it began, and a caller that leaves before its round costs nothing.

use super::control::Control;
use super::key::Key;
use super::request::Request;
use crate::error::{Error, Kind, Result};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use tokio::sync::oneshot;

struct Caller {
    request: Rc<Request>,
    answer: oneshot::Sender<Result<u64>>,
}

#[derive(Default)]
pub struct Tokens {
    waiting: RefCell<Vec<Caller>>,
    is_drawing: Cell<bool>,
}

impl Tokens {
    /// A token that is drawn after this call.
    pub async fn next(self: &Rc<Self>, control: &Rc<Control>, request: &Rc<Request>) -> Result<u64> {
        let (answer, answered) = oneshot::channel();
        let request = request.clone();
        let mut waiting = self.waiting.take();
        // Before the list grows: a round may last for as long as a standby is away.
        if waiting.len() == waiting.capacity() {
            waiting.retain(|caller| !caller.answer.is_closed());
        }
        waiting.push(Caller { request, answer });
        self.waiting.replace(waiting);
        if !self.is_drawing.replace(true) {
            // It goes on when its callers give up: with short timeouts, nobody else would find out that the session is silent.
            tokio::task::spawn_local(self.clone().serve(control.clone()));
        }
        let ended = |_| Error::new(Kind::Connect, "the connection was closed");
        answered.await.map_err(ended)?
    }

    async fn serve(self: Rc<Self>, control: Rc<Control>) {
        loop {
            let round = self.next_round();
            let Some(last) = round.iter().map(|(at, _)| *at).max() else {
                return self.is_drawing.set(false);
            };
            let holder = || round.iter().find_map(|(_, caller)| caller.request.held_at());
            let tokens = control.draw(last + 1, holder).await;
            for (at, caller) in round {
                let _ = caller
                    .answer
                    .send(tokens.as_ref().map(|tokens| tokens[at]).map_err(Clone::clone));
            }
        }
    }

    /// Takes the waiting callers, and numbers them per lock: readers get a token each.
    fn next_round(&self) -> Vec<(usize, Caller)> {
        let mut counts = HashMap::<Key, usize>::new();
        let callers = self.waiting.take().into_iter().filter(|each| !each.answer.is_closed());
        let numbered = |caller: Caller| {
            let count = counts.entry(caller.request.key).or_default();
            (std::mem::replace(count, *count + 1), caller)
        };
        callers.map(numbered).collect()
    }
}
