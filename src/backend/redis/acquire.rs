//! Taking a lock: ask, and if it is taken, subscribe, ask again for a place in the queue, and wait to be told.

use super::Redis;
use super::answer::{self, Micros, Standing};
use super::fault::{Cure, Fault};
use super::link::Live;
use super::waiting::Wait;
use crate::backend::{AcquireError, Attempt, Grant, LockRequest};
use crate::clock;
use crate::core::time::Moment;
use crate::error::{Error, Kind};
use std::rc::Rc;
use std::time::Duration;

impl Redis {
    /// Takes the lock for `ask`, or waits for it.
    pub(super) async fn take(&self, ask: &Rc<LockRequest>) -> Result<Grant, AcquireError> {
        let taken = match ask.attempt {
            Attempt::Wait => self.wait_for(ask).await,
            Attempt::Try | Attempt::Steal => self.take_at_once(ask).await,
        };
        let taken = match taken {
            Err(refusal) if ask.attempt != Attempt::Try => self.granted_meanwhile(ask).await.ok_or(refusal)?,
            taken => taken?,
        };
        // What keeps the hold is there before it is needed.
        self.renewal.prepare();
        Ok(taken)
    }

    async fn take_at_once(&self, ask: &LockRequest) -> Result<Grant, AcquireError> {
        let asking = async { self.ask_once(ask, &*self.foreground.live().await?, None).await };
        let answer = tokio::time::timeout(self.peer.patience(), asking).await;
        let (sent, _, standing) = answer.map_err(|_| self.peer.silent())??;
        match standing {
            Standing::Held { token } => Ok(Grant { token, leased_at: sent }),
            Standing::Busy => Err(AcquireError::Busy),
            _ => Err(self.peer.unexpected().into()),
        }
    }

    async fn wait_for(&self, ask: &LockRequest) -> Result<Grant, AcquireError> {
        // Entered before the first question: the grant may come before the answer that says to wait.
        let waiter = self.waiting.enter(&ask.owner);
        let refusal = |fault: Fault| match fault.cure {
            Cure::Means if ask.has_waited() => AcquireError::Unavailable(fault.error),
            _ => fault.into(),
        };
        loop {
            waiter.change(Wait::asks);
            // A place in the queue is taken only on a connection on which the grant can be heard.
            let live = self.foreground.live().await.map_err(refusal)?;
            let channel = live.listening.get().then_some(&*live.channel);
            let (sent, asked, standing) = self.ask_once(ask, &live, channel).await.map_err(refusal)?;
            // The runtime would count the theft against the next grant of this call.
            if waiter.was_robbed() {
                self.granted.borrow_mut().remove(&ask.owner);
                let error = Error::new(Kind::Connect, "a grant was stolen before it arrived");
                return Err(AcquireError::Unavailable(error));
            }
            match standing {
                Standing::Held { token } => return Ok(Grant { token, leased_at: sent }),
                Standing::Queued(_) => {
                    ask.queued();
                    ask.authorized();
                    waiter.change(|wait| self.inform(wait, standing, sent));
                    let taken = waiter.granted(asked).await;
                    // After a long sleep of this process or machine the hold may be over already: ask.
                    if let Some(taken) = taken.filter(|taken| clock::now() < self.terms.valid_until(taken.leased_at)) {
                        return Ok(taken);
                    }
                }
                // Redis 8 refuses a subscription too when it is out of memory.
                Standing::Busy => self.foreground.listen(&live).await.map_err(refusal)?,
                Standing::Gone => return Err(self.peer.unexpected().into()),
            }
        }
    }

    /// For a waiter or a thief that cannot ask. Renewals may go on keeping its place, and then a grant that nobody takes.
    async fn granted_meanwhile(&self, ask: &Rc<LockRequest>) -> Option<Grant> {
        // Thousands of questions would stand before the renewals.
        if ask.attempt == Attempt::Wait {
            self.granted.borrow_mut().remove(&ask.owner)?;
        }
        let mut links = [&self.renewal, &self.foreground].into_iter();
        let (link, live) = links.find_map(|link| Some((link, link.current()?)))?;
        let call = self.calls.renew(std::slice::from_ref(ask));
        let (leased_at, value) = link.call(&live, &call).await.ok()?;
        match answer::renewed(&value)?.first()? {
            &Standing::Held { token } => Some(Grant { token, leased_at }),
            _ => None,
        }
    }

    /// A message that was sent at `sent` has shown how a waiter stands.
    pub(super) fn inform(&self, wait: &mut Wait, standing: Standing, sent: Moment) {
        wait.learn(standing, sent, clock::now(), |place| {
            place.pause(self.terms.ttl, jitter)
        });
    }

    /// Gives when the question was sent, what the server calls it, and how the owner stands.
    async fn ask_once(
        &self,
        ask: &LockRequest,
        live: &Live,
        channel: Option<&str>,
    ) -> Result<(Moment, Micros, Standing), Fault> {
        let call = match ask.attempt {
            Attempt::Steal => self.calls.steal(ask),
            Attempt::Wait | Attempt::Try => self.calls.acquire(ask, channel),
        };
        ask.sent();
        let (sent, value) = self.foreground.call(live, &call).await?;
        let (asked, standing) = answer::stands(&value).ok_or_else(|| self.peer.unexpected())?;
        Ok((sent, asked, standing))
    }
}

/// Anything from 1 ms to `span`, so that many who wait for the same moment do not all ask at once.
fn jitter(span: Duration) -> Duration {
    Duration::from_millis(1).max(clock::part_of(span))
}
