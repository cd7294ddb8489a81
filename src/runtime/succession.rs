//! A waiter gives up, and the next one of its process takes over its ask.
//!
//! In a backlog of calls with a timeout, each gets its turn just before it gives up. If each began anew, none would ever be served. So the ask goes on
//! for the next caller, with its place in the server's queue and all that the backend has done for it. The backend does not notice.

use super::entry::Entry;
use super::request::{Phase, Request};
use crate::backend::{Attempt, LockRequest};
use crate::clock;
use crate::core::mode::Mode;
use std::rc::Rc;

impl Entry {
    /// Returns the request to withdraw when the caller of `request` gives up: that one, or the next in the gate, with which it has swapped callers.
    pub fn hand_on(&self, request: Rc<Request>) -> Rc<Request> {
        let next = self
            .gate
            .borrow()
            .waiters(&request.ask.id)
            .next()
            .map(|next| next.tag.clone());
        // The next one is a waiter, so a thief goes before it. With this ask it could be the thief's victim instead.
        let no_theft = || {
            self.thieves_of(&request.ask.id)
                .iter()
                .all(|thief| thief.phase.get() == Phase::Held)
        };
        let Some(next) = next.filter(|next| may_take_over(next, &request) && no_theft()) else {
            return request;
        };
        request.call.swap(&next.call);
        request.mutex.swap(&next.mutex);
        let both = [&request, &next].map(|each| (each.call.get(), each.clone()));
        self.requests.borrow_mut().extend(both);
        // The grant has crossed the withdrawal, so nobody has seen it. On a busy event loop, most do.
        if request.phase.get() == Phase::Held {
            request
                .hold_limit
                .set(self.server.options.max_hold.map(|limit| clock::now() + limit));
            self.notify(&request, request.grant());
        }
        next
    }
}

fn may_take_over(next: &Request, first: &Request) -> bool {
    let is_of_use = match first.phase.get() {
        Phase::Asking => !first.stopped.is_set() && first.lost.borrow().is_none(),
        Phase::Held => first.ask.lease.is_valid(clock::now()),
        Phase::Queued | Phase::Leaving => false,
    };
    is_of_use && next.phase.get() == Phase::Queued
        // Then it came before all who are behind the ask at the server, and overtakes nobody.
        && next.entered.get() < first.entered.get()
        && next.call.get().env == first.call.get().env
        && are_alike(&next.ask, &first.ask)
}

/// Whether both wait for the same, and the server would show the same of them. Readers ask side by side, and need no turns.
fn are_alike(one: &LockRequest, other: &LockRequest) -> bool {
    let waits_alone = |ask: &LockRequest| (ask.mode, ask.attempt) == (Mode::Exclusive, Attempt::Wait);
    waits_alone(one) && waits_alone(other) && one.fenced == other.fenced && one.label == other.label
}
