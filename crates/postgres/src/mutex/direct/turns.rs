//! The processes of a crowd take turns to [look around](sql::look_around).
//!
//! A look reads all locks and all sessions, so the looks of all processes together would cost the square of their number. But every session of one
//! role in one database sees the same waits and may restart the same waits. So one look in each period of the server's clock serves the whole role.
//!
//! The first process to ask in a period gets [that period's lock](sql::TakeTurn), and keeps the lock until the period ends. No process has a duty to
//! hand on: one that dies or stands still has taken a single period from the others.
//!
//! Even the question costs the server a wake-up. So a process that misses a turn leaves out its next question, while the process that got it goes on asking.
//! It rests no longer, because all others may leave at once, and an index build has only `deadlock_timeout` until somebody must have looked.

use crate::client::fault::{self, Fault, uncancelled};
use crate::mutex::sql;
use crate::session::dedicated::Session;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout};

/// So many waits of other processes make a crowd. Fewer processes look sooner without turns, and that costs little.
const CROWD: usize = 8;

/// The turns of this process.
#[derive(Default)]
pub struct Turns {
    /// The waits of other processes at the last look.
    waits: usize,
    has_missed: bool,
    /// The session that may have the lock of a period, and the end of that period.
    taken: Option<(Rc<Session>, Instant)>,
}

impl Turns {
    /// Notes how many waits of other processes a look has seen.
    pub fn saw(&mut self, waits: usize) {
        self.waits = waits;
    }

    /// Whether this process is to look now. Only the server's word that another process has the turn spares the look.
    pub async fn take(&mut self, control: Option<Rc<Session>>) -> bool {
        let Some(session) = control.filter(|_| self.waits >= CROWD) else {
            return true;
        };
        if std::mem::take(&mut self.has_missed) {
            return false;
        }
        let sent = Instant::now();
        let take = async |_| session.value::<Option<i64>>(sql::TakeTurn, &[]).await;
        let left = match ask(&session, take).await {
            Some(None) => {
                self.has_missed = true;
                return false;
            }
            Some(Some(left)) => left.unsigned_abs(),
            // The statement may have failed after it took the lock.
            None => 0,
        };
        self.taken = Some((session, sent + Duration::from_millis(left)));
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
