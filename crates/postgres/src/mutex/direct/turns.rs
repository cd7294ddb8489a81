//! When many processes wait, they take turns to [look around](sql::look_around). Such a *look* finds the waits at the server that must restart,
//! and the requests that wait to steal.
//!
//! A look reads all locks and all sessions, so the looks of all processes together would cost the square of their number. But every session of one
//! role in one database sees the same waits and may restart the same waits. So one look in each period of the server's clock serves the whole role.
//!
//! The first process to ask in a period gets [that period's lock](sql::TakeTurn), and keeps the lock until the period ends. No process has to pass
//! the turn on. So if a process dies or is paused during its turn, the others miss only the look of that period.
//!
//! Every process asks at the start of each period. So the next look is one period away even if all other processes stop waiting at once. That matters to
//! `CREATE INDEX CONCURRENTLY` in a holder's session: it can fail as a deadlock unless the waits restart within `deadlock_timeout`.

use crate::client::fault::{self, Fault, uncancelled};
use crate::mutex::sql;
use crate::session::dedicated::Session;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout};

/// A process takes turns once it sees this many waits of other processes. The release of a turn reads all locks once more, so turns among
/// fewer processes would save little.
const CROWD: usize = 3;

/// The turns of this process.
#[derive(Default)]
pub struct Turns {
    /// The waits of other processes at the last look.
    waits: usize,
    /// When the next period has begun, according to the last answer.
    next: Option<Instant>,
    /// The session that may have the lock of a period, and the end of that period.
    taken: Option<(Rc<Session>, Instant)>,
}

impl Turns {
    /// Notes how many waits of other processes a look has seen.
    pub fn saw(&mut self, waits: usize) {
        self.waits = waits;
    }

    /// Waits for `span`, or until the next period has begun. Ends the last turn meanwhile.
    pub async fn pause(&mut self, span: Duration) {
        let end = Instant::now() + span;
        let end = self.next.take().map_or(end, |next| next.min(end));
        tokio::join!(sleep_until(end), self.end());
    }

    /// Whether this process is to look now. It skips the look only if the server answers that another process has the turn.
    pub async fn take(&mut self, control: Option<Rc<Session>>) -> bool {
        let Some(session) = control.filter(|_| self.waits >= CROWD) else {
            return true;
        };
        let sent = Instant::now();
        let take = async |_| session.value::<i64>(sql::TakeTurn, &[]).await;
        let answer = ask(&session, take).await;
        let left = answer.map(|left| Duration::from_millis(left.unsigned_abs()));
        self.next = left.map(|left| Instant::now() + left);
        if answer.is_some_and(i64::is_negative) {
            return false;
        }
        // Also after a failure: the statement may have taken the period's lock before it failed.
        self.taken = Some((session, sent + left.unwrap_or_default()));
        true
    }

    /// Releases the lock of the last turn when its period is over. After a failure, the next call tries again.
    pub async fn end(&mut self) {
        let Some((session, until)) = self.taken.take() else {
            return;
        };
        sleep_until(until).await;
        let release = async |_| session.execute(&sql::end_turns()).await;
        if ask(&session, release).await.is_none() && session.is_open() {
            self.taken = Some((session, until));
        }
    }
}

/// The answer to a statement, or `None` if it fails. A silent session is cut, as it is for a look.
async fn ask<T>(session: &Session, statement: impl AsyncFn(bool) -> Result<T, Fault>) -> Option<T> {
    let limit = session.group.login.options.patience();
    let answer = timeout(limit, uncancelled(statement)).await;
    if answer.is_err() {
        session.cut(fault::silent(&session.peer, limit));
    }
    answer.ok()?.ok()
}
