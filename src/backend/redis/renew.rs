//! Keeping holds and waiters alive, and the connection that tells what became of them.

use super::Redis;
use super::answer::{self, Standing};
use super::fault::Fault;
use super::link::{Link, Live};
use crate::backend::{LockRequest, Owner, Stage};
use crate::core::lease::LeaseConfig;
use crate::core::mode::Mode;
use crate::error::Result;
use futures_util::future::{FutureExt, join_all, select_ok};
use redis::Value;
use std::rc::Rc;
use std::time::Duration;

/// How long an idle connection is believed in; also short enough for firewalls that forget connections. Renewals come as often, however long the
/// ttl is: they find out what a connection that went silent did not tell, a grant above all.
const LONGEST_SILENCE: Duration = Duration::from_secs(30);

/// How many holds, or waiters, are renewed in one exchange.
const PART: usize = 200;
/// The same for those that cost the server a fifth: each exchange waits for both processes to get their turn on a busy machine.
const SIMPLE_PART: usize = 1000;

/// The terms of holds that last so long without renewal.
pub(super) fn terms(ttl: Duration) -> LeaseConfig {
    LeaseConfig {
        ttl,
        renew_every: (ttl / 3).min(LONGEST_SILENCE),
    }
}

impl Redis {
    /// Renews everything in one exchange; gives the holders whose hold the server no longer has.
    pub(super) async fn keep(&self, asks: &[Rc<LockRequest>]) -> Result<Vec<Owner>> {
        let waiters = asks.iter().any(|ask| ask.stage() == Stage::Waiting);
        self.test_foreground(if waiters || self.renewal.current().is_none() {
            self.terms.renew_every / 2
        } else {
            LONGEST_SILENCE
        });
        self.granted.borrow_mut().retain(|_, ask| ask.strong_count() > 0);
        let mut gone = Vec::new();
        match self.keep_locks(asks, &mut gone).await {
            Ok(()) => Ok(gone.iter().map(|ask| ask.owner.clone()).collect()),
            Err(fault) => {
                // That something fails keeps nobody from hearing that a hold is lost.
                let why = format!("Redis at {} no longer has this hold", self.peer.name);
                for ask in &gone {
                    self.context.lose(ask, &why, None);
                }
                Err(fault.error)
            }
        }
    }

    /// In parts, each of which proves its holds: a server that is too busy for all at once serves one after the other, holders first.
    async fn keep_locks(&self, asks: &[Rc<LockRequest>], gone: &mut Vec<Rc<LockRequest>>) -> Result<(), Fault> {
        let is_held = |ask: &Rc<LockRequest>| ask.stage() == Stage::Held;
        let (simple, mut rest): (Vec<_>, Vec<_>) = asks
            .iter()
            .cloned()
            .partition(|ask| is_held(ask) && ask.mode == Mode::Exclusive);
        rest.extend(self.keep_simply(&simple).await?);
        rest.sort_by(|a, b| a.id.cmp(&b.id));
        // As they are now: one that is granted meanwhile must not be taken for a hold that the server does not have.
        let (held, waiting): (Vec<_>, Vec<_>) = rest.into_iter().partition(is_held);
        let held = held.chunks(PART).map(|part| (Stage::Held, part));
        let mut refused = Ok(());
        for (stage, part) in held.chain(waiting.chunks(PART).map(|part| (Stage::Waiting, part))) {
            let locks: Vec<_> = part.chunk_by(|a, b| a.id == b.id).collect();
            let calls: Vec<_> = locks.iter().map(|asks| self.calls.renew(asks)).collect();
            let (link, live) = self.renewing().await?;
            let (sent, values) = link.call_all(&live, &calls, self.limit()).await?;
            let mut errors = Vec::new();
            for (asks, value) in locks.into_iter().zip(values) {
                if let Value::ServerError(error) = value {
                    errors.push(link.refused(&live, error));
                    continue;
                }
                let standings = answer::renewed(&value).ok_or_else(|| self.peer.unexpected())?;
                for (ask, standing) in asks.iter().zip(standings) {
                    match (stage, standing) {
                        (Stage::Held, Standing::Held { .. }) => ask.confirmed(sent),
                        (Stage::Held, _) => gone.push(ask.clone()),
                        (Stage::Waiting, standing) => {
                            if matches!(standing, Standing::Held { .. }) {
                                self.granted.borrow_mut().insert(ask.owner.clone(), Rc::downgrade(ask));
                            }
                            self.waiting
                                .tell(&ask.owner.0, |wait| self.inform(wait, standing, sent));
                        }
                    }
                }
            }
            if let Some(fault) = join_all(errors).await.pop() {
                refused = Err(fault);
            }
        }
        refused
    }

    /// Renews exclusive holds; gives those that the server did not renew, for whatever reason: a replica finds what it has, and changes nothing.
    async fn keep_simply(&self, asks: &[Rc<LockRequest>]) -> Result<Vec<Rc<LockRequest>>, Fault> {
        let mut rest = Vec::new();
        for part in asks.chunks(SIMPLE_PART) {
            let calls: Vec<_> = part.iter().map(|ask| self.calls.renew_simply(ask)).collect();
            let (link, live) = self.renewing().await?;
            let (sent, values) = link.call_all(&live, &calls, self.limit()).await?;
            for (ask, value) in part.iter().zip(values) {
                if value == Value::Int(1) {
                    ask.confirmed(sent);
                } else {
                    rest.push(ask.clone());
                }
            }
        }
        Ok(rest)
    }

    /// Not longer than the time to the next renewal, so that a cut connection is replaced in time.
    fn limit(&self) -> Duration {
        self.peer.patience().min(self.terms.renew_every)
    }

    /// The connection for renewals. What ended it may have silenced the other one as well: while there is none, the first that answers will do.
    async fn renewing(&self) -> Result<(&Rc<Link>, Rc<Live>), Fault> {
        if let Some(live) = self.renewal.current() {
            return Ok((&self.renewal, live));
        }
        let own = async { Ok::<_, Fault>((&self.renewal, self.renewal.live().await?)) };
        let other = async { Ok::<_, Fault>((&self.foreground, self.foreground.ping().await?)) };
        let (found, _) = select_ok([own.boxed_local(), other.boxed_local()]).await?;
        Ok(found)
    }

    /// Waiters are silent, and so is an idle process: a connection that went dead without a word is found out by a question.
    fn test_foreground(&self, silence: Duration) {
        if self.foreground.current().is_none() || self.foreground.answered_within(silence) {
            return;
        }
        let link = self.foreground.clone();
        // A failure discards the connection, which wakes the waiters.
        tokio::task::spawn_local(async move { link.ping().await });
    }
}

#[cfg(test)]
mod tests {
    use super::{LONGEST_SILENCE, terms};
    use std::time::Duration;

    #[test]
    fn the_longest_ttl_makes_no_connection_silent_for_longer_than_it_is_believed_in() {
        for (ttl, every) in [(9, 3), (90, 30), (86_400, LONGEST_SILENCE.as_secs())] {
            assert_eq!(terms(Duration::from_secs(ttl)).renew_every, Duration::from_secs(every));
        }
    }
}
