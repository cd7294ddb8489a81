//! Gets the server's answer to a request, with as many attempts as that takes. [`super::lifecycle`] acts on the answer.
//!
//! Known limits:
//!
//! - While a try is under way, the next try of this process for that lock counts it as a request ahead. So the next try may report a busy lock,
//!   even if the first one fails afterwards.
//! - While Consul or etcd answers other calls of the process, a try's deadline moves, up to ten times `connect_timeout` in all. It does not move for a
//!   try that waits in the local queue, behind another request of the process.

use super::commands::Notice;
use super::request::{Phase, Request};
use super::server::{RemoteServer, no_answer};
use ipc_mutex_backend::net::backoff::Backoff;
use ipc_mutex_backend::{AcquireError, Attempt, Grant, catch_panic};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::time::Moment;
use tokio::time::{Instant, timeout_at};

/// How many grants in a row may come when their lease is already over.
const MOST_LATE_GRANTS: u32 = 3;

/// Acquires for an admitted request until the server grants or refuses for good. `None` means that a try found the lock held. The lease of a
/// grant has begun, and is valid. Dropping the future cancels the wait.
pub async fn acquire(server: &RemoteServer, request: &Request) -> Result<Option<Grant>> {
    let (spec, is_try) = (request.spec(), request.attempt() == Attempt::Try);
    let mut backoff = Backoff::default();
    let (mut late_grants, mut was_cut, mut deadline) = (0, false, request.deadline());
    // The rarer steps are boxed, so that the task of each request needs no room for them.
    if request.attempt() == Attempt::Steal || server.queue_of(request).has_thieves() {
        Box::pin(earlier_calls(server, request)).await;
    }
    loop {
        let asked = clock::now();
        // A loss from before this attempt does not concern its grant.
        request.take_loss();
        let answer = match is_try {
            true => Box::pin(try_once(server, request, deadline)).await,
            false => attempt(server, request).await,
        };
        spec.answered();
        if matches!(answer, Ok(_) | Err(AcquireError::Busy)) {
            server.health.served(Instant::now());
        }
        match answer {
            Ok(grant) if spec.limit.begin(grant.leased_at, clock::now()) => return Ok(Some(grant)),
            // The grant is too old to use, for example because this process was paused. The next attempt finds out whether the server still has the hold.
            Ok(_) if late_grants + 1 < MOST_LATE_GRANTS => {
                late_grants += 1;
                spec.limit.ask_for_ttl();
            }
            Ok(_) => return Err(server.lost(request, "its lease had ended before the grant arrived")),
            Err(AcquireError::Busy) if spec.attempt == Attempt::Steal => return Err(server.stolen(request)),
            Err(AcquireError::Busy) => return Ok(None),
            Err(AcquireError::Withheld(rest)) => {
                // The store withholds its answer: a grant that the caller must not have yet, or the "busy" of a job's try while the holder may be dead.
                // A withheld grant is the request's place at the server, so the request counts as queued.
                spec.queued();
                request.note_failure(None);
                if let Some(left) = spec.withheld_for() {
                    server.notify(request, Notice::Withheld(left));
                }
                Box::pin(server.health.pause(rest.min(server.terms.renew_every))).await;
                deadline = Instant::now() + server.timeout();
                continue;
            }
            Err(AcquireError::Unavailable(error)) if !is_try => {
                if clock::now().since(asked) > server.timeout() {
                    spec.authorized();
                }
                request.note_failure(Some(error));
            }
            // A try that fails early is repeated once. Its connection may have been cut unnoticed, and only a new one shows whether the server is down.
            Err(AcquireError::Unavailable(_)) if !was_cut && clock::now().since(asked) < server.timeout() / 2 => {
                was_cut = true;
                continue;
            }
            Err(AcquireError::Fatal(error)) if !is_try && outlives(server, request, &error, asked) => {
                request.note_failure(Some(error));
            }
            Err(AcquireError::Unavailable(error) | AcquireError::Fatal(error)) => return Err(error),
        }
        Box::pin(server.health.pause(backoff.next_pause())).await;
    }
}

/// Resolves when a try in the local queue is busy, or is queued no longer. Fails if nobody knows who has the lock within `connect_timeout`.
pub async fn decide_queued_try(server: &RemoteServer, request: &Request) -> Result<()> {
    let (queue, mut deadline) = (server.queue_of(request), request.deadline());
    loop {
        let decided = async {
            server.health.probe().await?;
            catch_panic(server.backend.check_lock(&request.spec().id)).await?;
            if server.has_grace() {
                server.first_answers(Vec::from_iter(queue.head()), Instant::now()).await;
            }
            queue.try_decided(request).await;
            Ok(())
        };
        let decided = timeout_at(deadline, decided).await;
        decided.unwrap_or_else(|_| Err(undecided(server, request)))?;
        // A withheld request shows nothing about the lock, because it may give up before its grace period is over.
        let withheld = queue.head().and_then(|head| head.spec().withheld_for());
        let Some(left) = withheld.filter(|_| request.phase() == Phase::Queued) else {
            return Ok(());
        };
        server.health.pause(left.min(server.terms.renew_every)).await;
        deadline = Instant::now() + server.timeout();
    }
}

/// Waits for the earlier thieves (requests with `steal`) of this process: one that reached the server after `request` would take the lock from it.
/// If `request` is a thief itself, it also waits for the first answers of earlier admitted requests. Each wait for a first answer has a time limit.
async fn earlier_calls(server: &RemoteServer, request: &Request) {
    let queue = server.queue_of(request);
    if request.attempt() == Attempt::Steal {
        server.first_answers(queue.admitted(), request.entered()).await;
        return queue.turn_to_steal(request).await;
    }
    server.first_answers(queue.thieves(), request.entered()).await;
    if request.attempt() == Attempt::Try {
        // A try waits for the releases of this process's thieves. Otherwise it could find the lock held by a thief that has released it already.
        let mut releasing = queue.thieves();
        releasing.retain(|thief| thief.phase() == Phase::Releasing);
        server.caught_up(|| releasing.clone()).await;
    }
    // The message of a cancelled thief may still be on its way, and would take the lock from this request.
    let mut withdrawn = queue.thieves();
    withdrawn.retain(|thief| thief.is_stopped());
    for thief in withdrawn {
        thief.finished().await;
    }
}

/// Whether a waiter keeps trying after the fatal `error` of an attempt that began at `asked`. It does so only for rejected credentials or certificates.
///
/// Tokens, passwords and certificates are replaced while programs run, and for a moment the old ones are gone and the new ones not there yet.
/// After one `ttl` no server keeps a place in line that could not be renewed, so there is nothing left to wait for. The next waiter of this process
/// inherits the time of the first rejection, because it would otherwise wait for another `ttl`.
fn outlives(server: &RemoteServer, request: &Request, error: &Error, asked: Moment) -> bool {
    if !matches!(error.kind, Kind::Auth | Kind::Tls) {
        return false;
    }
    let (spec, now) = (request.spec(), clock::now());
    // A rejection after more than `connect_timeout` means that the server had accepted the credentials at first, and had queued the request.
    if now.since(asked) > server.timeout() {
        spec.queued();
        spec.authorized();
    }
    let since = spec.denied_since().unwrap_or(now);
    spec.denied(since);
    let outlives = spec.has_waited() && now.since(since) < server.terms.ttl;
    if !outlives && let Some(next) = server.queue_of(request).next_waiter() {
        next.spec().denied(since);
    }
    outlives
}

async fn attempt(server: &RemoteServer, request: &Request) -> Result<Grant, AcquireError> {
    request.attempted();
    catch_panic(server.backend.acquire(request.spec().clone())).await
}

async fn try_once(server: &RemoteServer, request: &Request, deadline: Instant) -> Result<Grant, AcquireError> {
    let queue = server.queue_of(request);
    // A withdrawn request of this process may have left an entry at the server, which the try must not mistake for somebody else's hold.
    // The cleanup must end before the try is sent, and not after a "busy", because a store forgets a request that it has refused.
    if !queue.is_clean() {
        let cleaned = async {
            server.health.probe().await?;
            queue.cleaned().await;
            Ok(())
        };
        timeout_at(deadline, cleaned)
            .await
            .unwrap_or_else(|_| Err(undecided(server, request)))?;
    }
    if server.backend.terms().bounds_tries {
        return attempt(server, request).await;
    }
    let answer = server.health.within(deadline, attempt(server, request)).await;
    answer.ok_or_else(|| undecided(server, request))?
}

/// Why a try has timed out.
fn undecided(server: &RemoteServer, request: &Request) -> Error {
    server
        .queue_of(request)
        .cleanup_failure()
        .unwrap_or_else(|| no_answer(&server.url))
}
