//! How a request ends: released, withdrawn, or cleared away after a loss.

use super::commands::Notice;
use super::entry::Entry;
use super::request::{Phase, Request};
use crate::backend::net::backoff::Backoff;
use crate::backend::{Released, Stage, catch_panic};
use crate::clock;
use crate::error::{Error, Kind, Result};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// How long an answer in the express lane is waited for, when nothing says that it cannot come.
const LONGEST_ANSWER: Duration = Duration::from_secs(1);
/// How long a try to clear away in the background may take at most, in `connect_timeout`s.
const LONGEST_TRY: u32 = 16;

/// Frees the lock and tells JavaScript how that went.
///
/// A server that does not confirm is asked again until `connect_timeout` is over, whatever it says; then JavaScript is told, and the
/// clearing away goes on in the background. A server that no longer knows the hold means that it was lost, unless an earlier try
/// went unanswered: then that try may have freed it, if no theft was heard of.
pub async fn release(entry: Rc<Entry>, request: Rc<Request>) {
    request.phase.set(Phase::Leaving);
    let limit = entry.server.options.connect_timeout;
    let deadline = request.ends(limit);
    // Who is refused is not behind others.
    let patience = |error: &Error| match error.kind {
        Kind::Connect => moved(&entry, deadline),
        _ => deadline,
    };
    let mut pause = Backoff::default();
    let mut failure = None;
    let outcome = loop {
        let answer = attempt(&entry, &request, deadline, failure.take()).await;
        let believed = request.ask.lease.is_valid(clock::now());
        match answer {
            Ok(Released::Freed) => break Ok(()),
            Ok(Released::NotHeld) => {
                break match request.lost.take() {
                    Some(stolen) => Err(stolen),
                    None if request.unanswered.get() && believed => Ok(()),
                    None => Err(entry.lost(&request, "the server no longer had it when it was released")),
                };
            }
            Err(error) if Instant::now() < patience(&error) && !entry.closed.get() => {
                request.unanswered.set(true);
                failure = Some(error);
                tokio::time::sleep(pause.next_pause()).await;
            }
            Err(error) => break Err(error),
        }
    };
    match outcome {
        Ok(()) => {
            // Before JavaScript hears it, so that its next request may go by the express lane.
            request.presence.take();
            entry.notify(&request, Notice::Done);
            finish(&entry, &request);
        }
        Err(error) if error.kind == Kind::LockLost => {
            entry.notify(&request, Notice::Failed(error));
            finish(&entry, &request);
        }
        Err(error) => {
            entry.notify(&request, Notice::Failed(error));
            undo(entry, request).await;
        }
    }
}

/// Clears away whatever the request may have left at the server. The next request of this process gets its turn after the
/// first try; further tries go on in the background until the server has confirmed or the last mutex was closed: no failure says that
/// nothing is left there. Only what finds too many before it is [abandoned](crate::backend::Backend::abandon).
pub async fn undo(entry: Rc<Entry>, request: Rc<Request>) {
    request.phase.set(Phase::Leaving);
    request.ask.ended();
    if !request.has_asked.get() {
        return finish(&entry, &request);
    }
    let limit = entry.server.options.connect_timeout;
    let Err(error) = attempt(&entry, &request, Instant::now() + limit, None).await else {
        return finish(&entry, &request);
    };
    let (kind, is_surplus) = (
        error.kind,
        entry.leftovers.is_full() && request.ask.stage() != Stage::Held,
    );
    entry.leftovers.add(&request.ask.id, error);
    finish(&entry, &request);
    // The backend may still be at work for it.
    let abandoned = async {
        while !entry.backend.abandon(&request.ask) {
            tokio::time::sleep(limit).await;
        }
    };
    tokio::select! {
        biased;
        () = abandoned, if is_surplus => {}
        () = persist(&entry, &request, kind) => {}
    }
    if entry.leftovers.remove(&request.ask.id) {
        entry.turns.tell(&request.ask.id);
        entry.moved.notify_waiters();
    }
}

/// Tries again after a failure of this `kind`, until the server has confirmed or the last mutex was closed.
async fn persist(entry: &Entry, request: &Request, mut kind: Kind) {
    let limit = entry.server.options.connect_timeout;
    let (mut pause, mut patience, mut turn) = (Backoff::default(), limit, None);
    while !entry.closed.get() {
        tokio::select! {
            () = entry.reconnected.notified() => {}
            () = tokio::time::sleep(pause.next_pause()) => {}
        }
        // Holds skip the limit, because they block others. The rest may be thousands that never reached the server.
        if request.ask.stage() != Stage::Held {
            drop(turn.take());
            turn = entry.leftovers.turn(kind).await;
        }
        // One try may need several answers, each of which may take nearly `limit`: cut off too soon every time, it would never get to the last.
        patience = (patience * 2).min(limit * LONGEST_TRY);
        if entry.closed.get() {
            break;
        }
        match attempt(entry, request, Instant::now() + patience, None).await {
            Ok(_) => break,
            Err(error) => kind = error.kind,
        }
    }
}

/// Starts the end of a request, in whatever phase it is; its `finished` tells when it is over.
pub fn withdraw(entry: &Rc<Entry>, request: &Rc<Request>) {
    match request.phase.get() {
        // What comes from the express lane may have left something at the server.
        Phase::Queued if request.late.borrow().is_none() => finish(entry, request),
        Phase::Asking => request.stopped.set(),
        Phase::Queued | Phase::Held => {
            request.phase.set(Phase::Leaving);
            tokio::task::spawn_local(undo(entry.clone(), request.clone()));
        }
        Phase::Leaving => {}
    }
}

/// Nothing of the request is left in this process: the keeper forgets it and the gate opens for the next.
pub fn finish(entry: &Rc<Entry>, request: &Rc<Request>) {
    request.ask.ended();
    entry.forget(request);
    entry.leave_gate(request);
    request.finish();
}

/// A server that confirms others is not away, and will come to this one: the deadline moves. One that never does keeps nobody waiting for long.
fn moved(entry: &Entry, deadline: Instant) -> Instant {
    let limit = entry.server.options.connect_timeout;
    (entry.served.get() + limit).clamp(deadline, deadline + limit * 9)
}

/// Waits for what the server is to confirm; `None` if the deadline comes first.
pub async fn confirmed<T>(entry: &Entry, deadline: Instant, work: impl Future<Output = T>) -> Option<T> {
    let mut work = pin!(work);
    loop {
        match timeout_at(moved(entry, deadline), &mut work).await {
            Ok(outcome) => return Some(outcome),
            Err(_) if Instant::now() < moved(entry, deadline) => {}
            Err(_) => return None,
        }
    }
}

/// Asks the server once. If `deadline` comes first, the `failure` of the try before says more than that.
async fn attempt(entry: &Entry, request: &Request, deadline: Instant, failure: Option<Error>) -> Result<Released> {
    settle(entry, request).await?;
    let release = catch_panic(entry.backend.release(request.ask.clone()));
    let answer = confirmed(entry, deadline, release).await.unwrap_or_else(|| {
        Err(failure.unwrap_or_else(|| {
            let (name, limit) = (request.ask.name(), entry.server.options.connect_timeout);
            let message = format!(
                "{} did not confirm the release of lock \"{name}\" in {limit:?}",
                entry.server
            );
            Error::new(Kind::Connect, message)
        }))
    });
    // A backend says at once that it has nothing of an ask that never got to the server.
    if answer == Ok(Released::Freed) {
        entry.served.set(Instant::now());
    }
    answer
}

/// Waits until nothing of the request is on its way in the express lane: what arrives after the release would take the lock for
/// nobody.
async fn settle(entry: &Entry, request: &Request) -> Result<()> {
    let Some(mut late) = request.late.borrow().clone() else {
        return Ok(());
    };
    let patience = LONGEST_ANSWER.min(entry.server.options.connect_timeout / 4);
    let answered = timeout(patience, late.answered.wait_for(|answered| *answered)).await;
    if !matches!(answered, Ok(Ok(_))) {
        catch_panic(entry.backend.cut(&late.line)).await?;
    }
    request.late.take();
    Ok(())
}
