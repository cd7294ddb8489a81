//! Gives a grant a token that is larger than those of earlier holders, and smaller than those of later ones.
//!
//! A token that is drawn after the grant is such a token if a heartbeat then finds the lock still held. With the try, that makes three round trips.
//!
//! For a free lock, one round trip is usually enough. The commit that draws an *early token* is sent just ahead of the try, and the try reads the server's
//! next transaction id once it has the lock. A token is a transaction id. If the early token was the newest id at that moment, it is as good as a token
//! that was drawn then: no id lies between the two.
//!
//! A request for permits already has its permits (slots) when it orders a token, so its token is never too old. That token fences other holders only if
//! the request takes all permits. So a request for fewer permits needs no heartbeat after a token that was drawn after the grant.

use super::request::{Claim, Request, State};
use crate::mutex::permit_keys::PermitKeys;
use crate::mutex::sql::OLDEST_ID;
use crate::mutex::tokens::{Ticket, Tokens};
use crate::session::control::Control;
use crate::session::dedicated::Session;
use futures_util::future::OptionFuture;
use ipc_mutex_core::error::Result;
use std::cell::Cell;
use std::rc::Rc;

/// After an early token was drawn in vain, so many tries go without one. This bounds the wasted commits on a busy server or a contended lock.
const PAUSE: u8 = 8;

/// A token that was ordered before its request's try.
pub struct EarlyToken {
    request: Rc<Request>,
    /// The session that draws the token. If it is still open after the try and the commit, the server has not crashed between the two.
    /// After a crash, the server may repeat ids, so the token could not be compared with the try's answer.
    session: Option<Rc<Session>>,
    ticket: Ticket,
}

/// An early token whose try has got the lock.
pub struct Tried {
    pub early: EarlyToken,
    /// The try's answer: how far the next transaction id was from [`OLDEST_ID`].
    pub age: i32,
}

impl Tried {
    pub fn is_for(&self, request: &Rc<Request>) -> bool {
        Rc::ptr_eq(&self.early.request, request)
    }
}

/// Where a token lies in relation to a grant.
#[derive(Debug, PartialEq, Eq)]
enum Position {
    /// An earlier holder may have a larger token.
    Before,
    /// The newest id at the grant.
    Adjacent,
    /// A later holder may have a smaller token, if the lock was lost meanwhile.
    After,
}

impl Position {
    /// Compares `token` with the next id at the grant, which `age` gives without its epoch. Such ids have 32 bits and wrap around.
    fn of(token: u64, age: i32) -> Self {
        let next = OLDEST_ID.wrapping_add_signed(age);
        match token.wrapping_sub(next.into()) & 0xffff_ffff {
            0xffff_ffff => Self::Adjacent,
            0..0x8000_0000 => Self::After,
            _ => Self::Before,
        }
    }
}

pub struct Fence {
    control: Rc<Control>,
    tokens: Rc<Tokens<Rc<Control>>>,
    /// What is left of a [`PAUSE`].
    pause: Cell<u8>,
    /// Whether the last caller that would not wait got its lock.
    do_tries_succeed: Cell<bool>,
}

impl Fence {
    pub fn new(control: &Rc<Control>) -> Self {
        Self {
            control: control.clone(),
            tokens: Tokens::new(control.clone()),
            pause: Cell::new(0),
            do_tries_succeed: Cell::new(false),
        }
    }

    /// Orders the token of the claim's first request, if that is likely to pay.
    pub fn before_try(&self, claim: &Claim) -> Option<EarlyToken> {
        let request = claim
            .first()
            .filter(|first| claim.state() == State::Trying && first.wants_token())?;
        let session = self.control.tokens.current();
        // An early token costs a commit, and a caller that polls a taken lock with tries must not keep writing to the server's log.
        let expects_grant = claim.waits() || (!claim.steals && self.do_tries_succeed.get());
        let is_due = || self.pause.replace(self.pause.get().saturating_sub(1)) == 0;
        (claim.is_badge() || (expects_grant && session.is_some() && is_due())).then(|| EarlyToken {
            ticket: self.order(&request),
            request,
            session,
        })
    }

    /// The server has answered the claim's try.
    pub fn after_try(&self, claim: &Claim, is_granted: bool) {
        if !claim.waits() && !claim.is_badge() {
            self.do_tries_succeed.set(is_granted);
        }
    }

    /// Notes that an early token was of no use, which starts a [`PAUSE`].
    pub fn missed(&self) {
        self.pause.set(PAUSE);
    }

    /// Awaits what must be done between the server's grant and the caller's: the token, unless the request defers it, and a pending change of the session's
    /// `application_name`. That name carries the label, so other processes see the label of a hold from its start.
    pub async fn before_grant(&self, request: &Rc<Request>, tried: Option<Tried>) -> Result<Option<u64>> {
        let token = OptionFuture::from(request.wants_token().then(|| self.token(request, tried))).await;
        let token = token.transpose()?;
        if let Some(session) = request.held_at().filter(|session| session.is_renaming()) {
            Box::pin(session.confirm()).await?;
        }
        Ok(token)
    }

    /// The token of a request that has been granted its lock. It is valid if the request still holds afterwards.
    pub async fn token(&self, request: &Rc<Request>, tried: Option<Tried>) -> Result<u64> {
        let (token, position) = self.draw(request, tried).await?;
        let fences = request
            .ask
            .mode
            .permits()
            .is_none_or(|wanted| wanted.weight() == wanted.limit());
        if let Some(session) = request.held_at().filter(|_| fences && position != Position::Adjacent) {
            Box::pin(session.confirm()).await?;
        }
        Ok(token)
    }

    /// A token that is not [`Position::Before`] the grant.
    async fn draw(&self, request: &Rc<Request>, tried: Option<Tried>) -> Result<(u64, Position)> {
        if let Some(Tried { early, age }) = tried {
            let token = early.ticket.token().await;
            let has_slots = request.ask.mode.permits().is_some();
            if early.session.is_some_and(|session| session.is_of_use()) {
                let token = token?;
                match Position::of(token, age) {
                    Position::Before if has_slots => return Ok((token, Position::Adjacent)),
                    Position::Before => self.missed(),
                    position @ (Position::Adjacent | Position::After) => return Ok((token, position)),
                }
            } else if has_slots && let Ok(token) = token {
                return Ok((token, Position::After));
            }
        }
        Ok((self.order(request).token().await?, Position::After))
    }

    fn order(&self, request: &Rc<Request>) -> Ticket {
        // Orders with different keys may get the same token. The holds of one semaphore have different keys (badges) but need different tokens,
        // so they all order under the key of the semaphore's turnstile.
        let key = match request.ask.mode.permits() {
            Some(_) => PermitKeys::of(&request.ask.id).turnstile(),
            None => request.key,
        };
        self.tokens.order(key, request.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::Position::{Adjacent, After, Before};
    use super::*;

    #[test]
    fn only_the_newest_id_at_a_grant_is_adjacent_in_any_epoch() {
        for (next, age) in [(1003, 1000), (0x7_8000_0003, i32::MIN), (0x7_ffff_ffff, -4)] {
            let positions = [next - 2, next - 1, next, next + 1, next + 9].map(|token| Position::of(token, age));
            assert_eq!(positions, [Before, Adjacent, After, After, After], "{next}");
        }
    }
}
