//! A request that has its turn in the process asks the server, again and again while the server is away.

use super::commands::Notice;
use super::entry::{Entry, no_answer};
use super::leaving;
use super::request::{Phase, Request};
use crate::backend::net::backoff::Backoff;
use crate::backend::{AcquireError, Attempt, Grant, catch_panic};
use crate::clock;
use crate::core::time::Moment;
use crate::error::{Error, Kind};
use std::rc::Rc;
use tokio::time::{Instant, sleep, timeout_at};

/// How many grants in a row may come when their lease is already over.
const MOST_LATE_GRANTS: u32 = 3;

/// Asks until the server grants, refuses for good, or the request is stopped.
pub async fn ask(entry: Rc<Entry>, request: Rc<Request>) {
    let mut pause = Backoff::default();
    let (mut late, mut was_cut) = (0, false);
    // A try that has waited before, in the express lane or for others of its process, has only the rest of its time.
    let deadline = (request.ask.attempt == Attempt::Try).then(|| request.ends(entry.server.options.connect_timeout));
    tokio::select! {
        biased;
        () = entry.earlier_calls(&request) => {}
        () = request.stopped.wait() => {}
    }
    loop {
        let asked = clock::now();
        let answer = tokio::select! {
            // A stop that came together with a grant wins: the grant is given back.
            biased;
            () = request.stopped.wait() => None,
            answer = acquire(&entry, &request, deadline) => Some(answer),
        };
        request.ask.answered();
        let Some(answer) = answer else {
            return leaving::undo(entry, request).await;
        };
        if matches!(answer, Ok(_) | Err(AcquireError::Busy)) {
            entry.served.set(Instant::now());
        }
        match answer {
            Ok(taken) if entry.hold(&request, taken) => return,
            // While this process stood still, the lease has passed. What the server still has of it is found when it is asked again.
            Ok(_) if late + 1 < MOST_LATE_GRANTS => late += 1,
            Ok(_) => {
                let error = entry.lost(&request, "its lease had ended before the grant arrived");
                return fail(entry, request, error).await;
            }
            Err(AcquireError::Busy) if request.ask.attempt == Attempt::Steal => {
                let error = entry.stolen(&request);
                return fail(entry, request, error).await;
            }
            Err(AcquireError::Busy) => return busy(entry, request).await,
            Err(AcquireError::Unavailable(error)) if request.ask.attempt != Attempt::Try => {
                // It was let in for a while: the next refusal is another one.
                if clock::now().since(asked) > entry.server.options.connect_timeout {
                    request.ask.authorized();
                }
                request.trouble.replace(Some(error));
            }
            // A connection that was cut unnoticed says nothing about the server: a new one does.
            Err(AcquireError::Unavailable(_))
                if !was_cut && clock::now().since(asked) < entry.server.options.connect_timeout / 2 =>
            {
                was_cut = true;
                continue;
            }
            Err(AcquireError::Fatal(error)) if outlives(&entry, &request, &error, asked) => {
                request.trouble.replace(Some(error));
            }
            Err(AcquireError::Unavailable(error) | AcquireError::Fatal(error)) => {
                return fail(entry, request, error).await;
            }
        }
        tokio::select! {
            biased;
            () = request.stopped.wait() => {}
            () = entry.reconnected.notified() => {}
            () = sleep(pause.next_pause()) => {}
        }
    }
}

/// Whether the request goes on waiting after this answer to a question that was asked then.
///
/// Tokens, passwords and certificates are replaced while programs run, and for a moment the old ones are gone and the new ones not there yet.
/// After one `ttl` no server keeps a place in line that could not be renewed, so there is nothing left to wait for. That goes for the next one of
/// this process as well, which would otherwise wait as long once more.
fn outlives(entry: &Entry, request: &Request, error: &Error, asked: Moment) -> bool {
    if request.ask.attempt == Attempt::Try || !matches!(error.kind, Kind::Auth | Kind::Tls) {
        return false;
    }
    let now = clock::now();
    // So long takes no answer to a first question: the server had let it wait.
    if now.since(asked) > entry.server.options.connect_timeout {
        request.ask.queued();
        request.ask.authorized();
    }
    let since = request.ask.denied_since().unwrap_or(now);
    request.ask.denied(since);
    let outlives = request.ask.has_waited() && now.since(since) < entry.terms.ttl;
    if !outlives && let Some(next) = entry.waiting_inside(&request.ask.id).first() {
        next.ask.denied(since);
    }
    outlives
}

/// Only a try has a `deadline`.
async fn acquire(entry: &Entry, request: &Request, deadline: Option<Instant>) -> Result<Grant, AcquireError> {
    request.lost.take();
    let acquire = || {
        request.has_asked.set(true);
        catch_panic(entry.backend.acquire(request.ask.clone()))
    };
    let Some(deadline) = deadline else {
        return acquire().await;
    };
    let leftover = || entry.leftovers.of(&request.ask.id);
    let cleared = async {
        // What a withdrawn request has left is not somebody else's hold. It has to go first, because a backend forgets an ask that it has refused.
        if leftover().is_some() {
            entry.probes.answered().await?;
        }
        entry.leftovers.gone(&request.ask.id).await;
        Ok(())
    };
    let late = || leftover().unwrap_or_else(|| no_answer(&entry.server));
    timeout_at(deadline, cleared).await.unwrap_or_else(|_| Err(late()))?;
    leaving::confirmed(entry, deadline, acquire()).await.ok_or_else(late)?
}

async fn fail(entry: Rc<Entry>, request: Rc<Request>, error: Error) {
    request.phase.set(Phase::Leaving);
    entry.notify(&request, Notice::Failed(error));
    leaving::undo(entry, request).await;
}

async fn busy(entry: Rc<Entry>, request: Rc<Request>) {
    request.phase.set(Phase::Leaving);
    entry.notify(&request, Notice::Busy);
    if request.late.borrow().is_some() {
        // The express lane's question may still come, and find the lock free.
        return leaving::undo(entry, request).await;
    }
    leaving::finish(&entry, &request);
}
