//! What one read of a lock shows to a request, and what follows from it. Nothing here asks the server.

use super::keys::{Keys, SHARED, is_hold_of};
use crate::client::bundle::Answer;
use crate::client::kv::{Pair, pair, pairs};
use etcd_client::{Compare, GetOptions, ResponseHeader, TxnOp};
use ipc_mutex_admission::slots::Slot;
use ipc_mutex_backend::{Attempt, LockRequest};
use ipc_mutex_core::mode::Mode;
use std::rc::Rc;

/// How many operations show a [`View`].
const READS: usize = 6;

/// The lock as one request sees it.
#[derive(Debug, Default)]
pub struct View {
    pub revision: i64,
    pub header: Option<ResponseHeader>,
    pub main: Option<Pair>,
    /// Our place in the queue.
    pub place: Option<Pair>,
    /// Our own shared hold.
    pub reader: Option<Pair>,
    /// The waiter just before our place; without a place, the last of all. For a reader, only writers count.
    pub before: Option<Pair>,
    /// The key that leaves the lock to 1.1.2.
    pub gap: Option<Pair>,
    /// Any shared hold, for a writer.
    pub any_reader: Option<Pair>,
}

/// What follows from a view.
pub enum Next<'a> {
    /// The request has the lock since this revision, which lasts as long as this lease and the session.
    Hold {
        since: i64,
        lease: i64,
    },
    /// This key stands for nothing any more, if these conditions hold.
    Delete(&'a Pair, Vec<Compare>),
    /// Nothing is in the way; or something is, and the request has no place in the queue yet.
    Enter,
    Await(&'a Pair),
    Steal,
    Busy,
}

/// A request that wants the lock of these keys; `value` is that of its place.
pub struct Contender<'a> {
    pub request: &'a Rc<LockRequest>,
    pub keys: Keys,
    pub slot: Slot,
    pub value: Vec<u8>,
}

impl Contender<'_> {
    pub fn next<'v>(&self, view: &'v View) -> Next<'v> {
        let main = view.main.as_ref();
        match (self.request.mode, main, &view.reader) {
            (Mode::Exclusive, Some(main), _) if is_hold_of(&main.value, &self.value) => {
                let (since, lease) = (main.changed, main.lease);
                return Next::Hold { since, lease };
            }
            (Mode::Shared | Mode::Permits(_), Some(main), Some(reader)) if main.value == SHARED => {
                let (since, lease) = (reader.created, main.lease);
                return Next::Hold { since, lease };
            }
            // The main key does not cover it any more.
            (Mode::Shared | Mode::Permits(_), _, Some(reader)) => return Next::Delete(reader, vec![reader.stands()]),
            _ => {}
        }
        match (self.obstacle(view), &view.place, self.request.attempt) {
            (.., Attempt::Steal) => Next::Steal,
            // All readers have died, but others keep the common lease under which it lives.
            (Some(main), ..) if main.value == SHARED && view.any_reader.is_none() => {
                Next::Delete(main, vec![self.keys.main_is(SHARED), self.keys.nobody_reads()])
            }
            (Some(obstacle), Some(_), _) => Next::Await(obstacle),
            (Some(_), None, Attempt::Try) => Next::Busy,
            (Some(_), None, Attempt::Wait) | (None, ..) => Next::Enter,
        }
    }

    /// The key that must go before the request can come in.
    pub fn obstacle<'v>(&self, view: &'v View) -> Option<&'v Pair> {
        let (main, readers) = match self.request.mode {
            // Readers count also when their main key has ended: their holds may still be valid.
            Mode::Exclusive => (view.main.as_ref(), view.any_reader.as_ref()),
            Mode::Shared | Mode::Permits(_) => (view.main.as_ref().filter(|main| main.value != SHARED), None),
        };
        // Where nobody waits, a try does not wait for 1.1.2: it is not there a moment later to be let in.
        let gap = view
            .gap
            .as_ref()
            .filter(|_| view.main.is_none() && self.request.attempt == Attempt::Wait);
        view.before.as_ref().or(main).or(gap).or(readers)
    }

    /// Everything that decides about the next step. Of the waiters only the last two, or those before `place`.
    pub fn reads(&self, place: Option<i64>) -> [TxnOp; READS] {
        let Self {
            request, keys, slot, ..
        } = self;
        // The server counts them all, so a reader, whom they do not concern, asks for none.
        let any = match request.mode {
            Mode::Exclusive => Some(GetOptions::new().with_prefix().with_limit(1).with_keys_only()),
            Mode::Shared | Mode::Permits(_) => None,
        };
        [
            TxnOp::get(&*keys.main, None),
            TxnOp::get(keys.place(slot, request.mode), None),
            TxnOp::get(keys.reader(slot), None),
            keys.last_waiters(request.mode, place),
            TxnOp::get(&*keys.gap, None),
            TxnOp::get(&*keys.readers, any),
        ]
    }

    /// What these reads found; our place's revision if they do not show who is before it.
    pub fn view(&self, answer: &Answer, place: Option<i64>) -> Result<View, i64> {
        let answers = answer.response.op_responses();
        let answers = &answers[answers.len().saturating_sub(READS)..];
        let found = |index| pair(answers, index).map(Pair::from);
        let own: Option<Pair> = found(1);
        let since = own.as_ref().map_or(i64::MAX, |own| own.created);
        let waiters = pairs(answers, 3);
        let before = waiters.iter().find(|waiter| waiter.create_revision() < since);
        let is_shown = place.map_or(before.is_some() || waiters.len() < 2, |place| place == since);
        if own.is_some() && !is_shown {
            return Err(since);
        }
        Ok(View {
            revision: answer.revision(),
            header: answer.header.clone(),
            main: found(0),
            place: own,
            reader: found(2),
            before: before.map(Pair::from),
            gap: found(4),
            any_reader: found(5),
        })
    }
}
