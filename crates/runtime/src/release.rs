//! Removes a request from the server, with as many attempts as that takes. [`super::lifecycle`] acts on the answer.

use super::adoption::Late;
use super::commands::Notice;
use super::request::Request;
use super::server::RemoteServer;
use ipc_mutex_backend::net::backoff::Backoff;
use ipc_mutex_backend::{Released, Stage, catch_panic};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind, Result};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The longest time that [`settle`] waits for the answer to a message of the express lane, while that answer can still come.
const LONGEST_ANSWER: Duration = Duration::from_secs(1);
/// How long one attempt to clean up in the background may take, in `connect_timeout`s.
const LONGEST_ATTEMPT: u32 = 16;

/// Frees the lock. After any failure, the server is asked again until `deadline`.
///
/// The caller has released the hold while its lease was valid. So if the server no longer knows the hold, it was lost, unless a later event explains
/// that: the lease has run out since the call, or an `unanswered` attempt may have freed the lock.
pub async fn release(server: &RemoteServer, request: &Request, deadline: Instant, mut unanswered: bool) -> Result<()> {
    let spec = request.spec();
    let lease_end = spec.lease.valid_until();
    // Only a `Connect` failure extends the deadline, since the release may wait behind other requests. A release that the server has refused does not.
    let end = |error: &Error| match error.kind {
        Kind::Connect => server.health.extend(deadline),
        _ => deadline,
    };
    let (mut backoff, mut failure) = (Backoff::default(), None);
    loop {
        match attempt(server, request, deadline, failure.take()).await {
            Ok(Released::Freed) => return Ok(()),
            Ok(Released::NotHeld) => {
                let now = clock::now();
                let is_explained = lease_end.is_none_or(|end| end <= now) || unanswered && spec.lease.is_valid(now);
                return match request.take_loss() {
                    Some(stolen) => Err(stolen),
                    None if is_explained && !spec.was_robbed() => Ok(()),
                    None => Err(server.lost(request, "the server no longer had it when it was released")),
                };
            }
            Err(error) if Instant::now() < end(&error) && !server.health.is_closed() => {
                (unanswered, failure) = (true, Some(error));
                Box::pin(sleep(backoff.next_pause())).await;
            }
            Err(error) => return Err(error),
        }
    }
}

/// Removes every trace of the request from the server, and calls `finish` after the first attempt.
///
/// Further attempts go on until the server has confirmed or the last mutex was closed, because after any failure something may still be left there.
/// Only a request that never held, and finds too many cleanups pending, is [abandoned](ipc_mutex_backend::Backend::abandon).
pub async fn clean_up(server: &RemoteServer, request: &Request, finish: impl FnOnce()) {
    if !request.needs_cleanup() {
        return finish();
    }
    let Err(error) = attempt(server, request, Instant::now() + server.timeout(), None).await else {
        return finish();
    };
    let (spec, kind) = (request.spec(), error.kind);
    let is_surplus = server.cleanups.is_full() && spec.stage() != Stage::Held;
    let _pending = server.cleanups.add();
    server.queues.add_cleanup(&spec.id, error);
    finish();
    // `abandon` is repeated until it succeeds, because the store may still be at work for the request.
    let abandoned = async {
        while !server.backend.abandon(spec) {
            sleep(server.timeout()).await;
        }
    };
    tokio::select! {
        biased;
        () = abandoned, if is_surplus => {}
        () = persist(server, request, kind) => {}
    }
    server.queues.remove_cleanup(&spec.id);
}

/// Tries again after a failure of this `kind`, until the server has confirmed or the last mutex was closed.
async fn persist(server: &RemoteServer, request: &Request, mut kind: Kind) {
    let (mut backoff, mut limit, mut turn) = (Backoff::default(), server.timeout(), None);
    while !server.health.is_closed() {
        server.health.pause(backoff.next_pause()).await;
        // `cleanups.turn` limits how many cleanups retry at a time, since there may be thousands of requests that never reached the server.
        // A former hold skips that limit, because it blocks others.
        if request.spec().stage() != Stage::Held {
            drop(turn.take());
            turn = server.cleanups.turn(kind).await;
        }
        // The time limit doubles, because one attempt may need several slow answers. With a fixed limit, it might never get to the last one.
        limit = (limit * 2).min(server.timeout() * LONGEST_ATTEMPT);
        if server.health.is_closed() {
            break;
        }
        match attempt(server, request, Instant::now() + limit, None).await {
            Ok(_) => break,
            Err(error) => kind = error.kind,
        }
    }
}

/// Asks the server once. If `deadline` comes first, the error is the `failure` of the previous attempt, if any, which says more than a timeout.
async fn attempt(
    server: &RemoteServer,
    request: &Request,
    deadline: Instant,
    failure: Option<Error>,
) -> Result<Released> {
    if let Some(late) = request.late_message() {
        // Boxed, so that the task of each release needs no room for this.
        Box::pin(settle(server, request, late)).await?;
    }
    let release = catch_panic(server.backend.release(request.spec().clone()));
    let answer = server.health.within(deadline, release).await.unwrap_or_else(|| {
        Err(failure.unwrap_or_else(|| {
            let (url, name, limit) = (&server.url, request.spec().name(), server.timeout());
            let message = format!("{url} did not confirm the release of lock \"{name}\" in {limit:?}");
            Error::new(Kind::Connect, message)
        }))
    });
    // `NotHeld` does not prove that the server answers: a store returns it without asking, for a request that never got to the server.
    if answer == Ok(Released::Freed) {
        server.health.served(Instant::now());
    }
    answer
}

/// Waits until no message of the request is on its way in the express lane. One that arrived after the release would take the lock for nobody.
/// If the message gets no answer, this has the server end the lane's connection.
async fn settle(server: &RemoteServer, request: &Request, mut late: Late) -> Result<()> {
    let limit = LONGEST_ANSWER.min(server.timeout() / 4);
    let answered = timeout(limit, late.answered.wait_for(|answered| *answered)).await;
    if answered.is_err() {
        // JavaScript gives up its socket too, because the server may deny this user the right to end the connection in `cut` below.
        server.process.sink.notify(late.socket, Notice::LineGivenUp);
    }
    if !matches!(answered, Ok(Ok(_)))
        && let Some(lane) = server.backend.express()
    {
        catch_panic(lane.cut(&request.spec().id, &late.line)).await?;
    }
    request.settled();
    Ok(())
}
