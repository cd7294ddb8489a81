//! Transactions that do not depend on each other, several in one message. Whoever gives up hundreds of locks at once, or looks after them, would
//! otherwise wait for as many answers one after another, and the server for as many writes to its disk.

use super::fault::Fault;
use super::txn::{MOST, Op, Outcome};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::spawn_local;

/// Those of one priority that have not left yet, and how many messages with them may be under way.
pub struct Batch {
    waiting: RefCell<VecDeque<Part>>,
    turns: Semaphore,
}

struct Part {
    ops: Vec<Op>,
    answer: oneshot::Sender<Result<Outcome, Fault>>,
}

impl Batch {
    pub fn new(at_once: usize) -> Rc<Self> {
        Rc::new(Self {
            waiting: RefCell::default(),
            turns: Semaphore::new(at_once),
        })
    }

    /// As many as fit into one transaction.
    fn next(&self) -> Vec<Part> {
        let mut waiting = self.waiting.borrow_mut();
        let mut size = 0;
        let fits = |part: &&Part| {
            size += part.ops.len();
            size <= MOST
        };
        let count = waiting.iter().take_while(fits).count();
        waiting.drain(..count).collect()
    }

    /// A transaction that only looks or gives something up, in one message with others of its kind. It must check keys of its own, and nothing
    /// that another one writes: then it does not matter who else is in. What was read for the others comes back as well.
    pub fn submit(
        self: &Rc<Self>,
        ops: Vec<Op>,
        txn: impl AsyncFn(&[Op]) -> Result<Outcome, Fault> + 'static,
    ) -> oneshot::Receiver<Result<Outcome, Fault>> {
        let (answer, answered) = oneshot::channel();
        self.waiting.borrow_mut().push_back(Part { ops, answer });
        let batch = self.clone();
        // In a task of its own, so that no answer waits for what is sent for others. Those who ask in the same moment come along.
        spawn_local(async move {
            let _turn = batch.turns.acquire().await;
            send(txn, batch.next()).await;
        });
        answered
    }
}

/// If the whole is refused, those at fault are told so, and the others, of which nothing was done, go again.
async fn send(txn: impl AsyncFn(&[Op]) -> Result<Outcome, Fault>, mut parts: Vec<Part>) {
    while !parts.is_empty() {
        let ops: Vec<Op> = parts.iter().flat_map(|part| part.ops.iter().cloned()).collect();
        match txn(&ops).await {
            Ok(Outcome::Refused(why)) => {
                let at_fault: Vec<usize> = why.iter().map(|why| why.op_index).collect();
                parts = refuse(parts, &at_fault, &Ok(Outcome::Refused(why)));
            }
            Err(fault) if !fault.denied.is_empty() => parts = refuse(parts, &fault.denied.clone(), &Err(fault)),
            Err(fault) if parts.len() > 1 && !fault.unanswered => {
                // It may be about one of the keys only.
                for part in parts.drain(..) {
                    let answer = txn(&part.ops).await;
                    part.tell(answer);
                }
            }
            answer => parts.drain(..).for_each(|part| part.tell(answer.clone())),
        }
    }
}

impl Part {
    fn tell(self, answer: Result<Outcome, Fault>) {
        // Whoever asked may not wait any more.
        let _ = self.answer.send(answer);
    }
}

/// Gives the answer to those whose operations are at fault, or to all if that is not known, and returns the others.
fn refuse(parts: Vec<Part>, at_fault: &[usize], answer: &Result<Outcome, Fault>) -> Vec<Part> {
    let count = parts.iter().map(|part| part.ops.len()).sum();
    let is_known = at_fault.iter().any(|index| *index < count);
    let mut begin = 0;
    let (told, others): (Vec<Part>, Vec<Part>) = parts.into_iter().partition(|part| {
        let own = begin..begin + part.ops.len();
        begin = own.end;
        !is_known || at_fault.iter().any(|index| own.contains(index))
    });
    told.into_iter().for_each(|part| part.tell(answer.clone()));
    others
}

#[cfg(test)]
mod tests;
