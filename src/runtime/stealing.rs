//! What this process loses when a lock is stolen.

use super::entry::Entry;
use super::request::{Phase, Request};
use crate::backend::{Attempt, Owner};
use crate::error::Error;
use std::rc::Rc;

impl Entry {
    /// Ends what a thief of this process has taken from others of it, before the grant is told: whoever hears of both hears of the loss first.
    /// Answers may come in another order than the server's, so the tokens say who was last, and the grant itself may be what was stolen. This looks
    /// only at requests of the same lock: a process may hold thousands of others.
    pub fn end_stolen(self: &Rc<Self>, granted: &Request) {
        let token = granted.token.get();
        let steals = granted.ask.attempt == Attempt::Steal;
        let mut rivals = self.thieves_of(&granted.ask.id);
        if steals {
            rivals.extend(self.at_turn(&granted.ask.id));
        }
        rivals.retain(|rival| rival.ask.owner != granted.ask.owner);
        // This hold may be over when their answers arrive.
        for rival in rivals.iter().filter(|rival| rival.phase.get() == Phase::Asking) {
            rival.ask.rival_granted(token);
        }
        if granted.ask.is_overtaken(token) {
            granted.lost.replace(Some(self.stolen(granted)));
        }
        let is_over = granted.lost.borrow().is_some();
        let is_earlier = |other: Option<u64>| match other.zip(token) {
            Some((other, token)) => other <= token,
            None => !is_over && (steals || token.is_some()),
        };
        // A plain grant counts too: it proves that the earlier hold of a thief is over.
        for robbed in rivals.iter().filter(|rival| is_earlier(rival.token.get())) {
            self.lose(robbed, self.stolen(robbed));
        }
    }

    /// Resolves when no earlier thief of this process can rob the request by being slower. One that is withdrawn may still be on its way. A thief waits
    /// for all earlier asks: the last caller wins, in whatever order a server would serve them.
    pub async fn earlier_calls(&self, request: &Request) {
        if request.ask.attempt != Attempt::Steal {
            self.answered(self.thieves_of(&request.ask.id), request.entered.get())
                .await;
            if request.ask.attempt == Attempt::Try {
                // What a thief of this process is releasing is not taken.
                let mut leaving = self.thieves_of(&request.ask.id);
                leaving.retain(|thief| thief.phase.get() == Phase::Leaving);
                self.caught_up(|| leaving.clone()).await;
            }
            let mut withdrawn = self.thieves_of(&request.ask.id);
            withdrawn.retain(|thief| thief.stopped.is_set());
            for thief in withdrawn {
                thief.finished.wait().await;
            }
            return;
        }
        self.answered(self.at_turn(&request.ask.id), request.entered.get())
            .await;
        let is_behind = |thieves: &Vec<Rc<Request>>| {
            let mut earlier = thieves.iter().take_while(|thief| !std::ptr::eq(&***thief, request));
            earlier.any(|thief| thief.phase.get() != Phase::Held)
        };
        while self.thieves.borrow().get(&request.ask.id).is_some_and(is_behind) {
            self.moved.notified().await;
        }
    }

    pub fn thieves_of(&self, id: &str) -> Vec<Rc<Request>> {
        self.thieves.borrow().get(id).cloned().unwrap_or_default()
    }

    /// Wakes those who may wait for this request to ask or to hold.
    pub fn tell_turn(&self, request: &Request) {
        match request.ask.attempt {
            Attempt::Steal => self.moved.notify_waiters(),
            // Behind leftovers only a hold answers the tries that wait, and they may be thousands.
            _ if request.phase.get() != Phase::Held && self.leftovers.of(&request.ask.id).is_some() => {}
            Attempt::Wait | Attempt::Try => self.turns.tell(&request.ask.id),
        }
    }

    pub fn forget_thief(&self, request: &Request) {
        let mut thieves = self.thieves.borrow_mut();
        if let Some(of_lock) = thieves.get_mut(&request.ask.id) {
            of_lock.retain(|thief| !std::ptr::eq(&**thief, request));
            if of_lock.is_empty() {
                thieves.remove(&request.ask.id);
            }
            self.moved.notify_waiters();
        }
    }

    pub fn stolen(&self, request: &Request) -> Error {
        self.lost(request, "it was stolen")
    }

    /// The server has given to another what this owner held. So a release that is under way has freed nothing, answered or not.
    pub fn stolen_from(self: &Rc<Self>, owner: &Owner) {
        if let Some(request) = self.active.borrow().get(owner)
            && request.phase.get() == Phase::Leaving
        {
            request.lost.replace(Some(self.stolen(request)));
        }
        self.lose_owner(owner, |request| self.stolen(request));
    }
}
