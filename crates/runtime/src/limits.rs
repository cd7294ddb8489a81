//! Changes the limit of a hold. [`ipc_mutex_backend::Limit`] has the rules, and the renewer acts on them.

use super::commands::Notice;
use super::lifecycle;
use super::request::{Phase, Renewal, Request};
use super::server::{RemoteServer, no_answer};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind, Result};
use std::rc::Rc;
use std::time::Duration;
use tokio::time::timeout;

/// Sets the limit: the hold ends `length` from now, or never. If the hold's lease or old limit has run out already, the hold is lost instead.
pub fn set(server: &Rc<RemoteServer>, request: &Rc<Request>, length: Option<Duration>) {
    let (spec, now) = (request.spec(), clock::now());
    if request.phase() != Phase::Held || lifecycle::expire_if_due(server, request, now) {
        return;
    }
    spec.limit.set(length, now);
    if spec.limit.needs_shortening() {
        server.notify(request, Notice::Shortened(spec.lease.clone()));
    }
    lifecycle::wake_renewer_for(server, request);
}

/// Resolves when the server has confirmed an expiry that agrees with the limit that was just [set], or with a later limit that has replaced it.
pub fn confirmed(server: Rc<RemoteServer>, request: Rc<Request>) -> impl Future<Output = Result<()>> {
    let limit = &request.spec().limit;
    let (mut extension, mut progress) = (limit.extension(), limit.progress());
    if !extension.check(limit) {
        renew_now(&server, &request);
    }
    async move {
        let limit = &request.spec().limit;
        let wait = async {
            while request.phase() == Phase::Held {
                if extension.check(limit) {
                    return Ok(());
                }
                // The server has answered, but for an older limit, so the next renewal goes out at once. Without such an answer, the renewer keeps its pauses.
                if limit.progress() != progress && !matches!(request.renewal(), Renewal::UnderWay(_)) {
                    progress = limit.progress();
                    renew_now(&server, &request);
                }
                tokio::select! {
                    () = server.renewer_turned.notified() => {}
                    () = request.finished() => {}
                }
            }
            Err(not_held())
        };
        let answer = timeout(server.timeout(), wait).await;
        answer.unwrap_or_else(|_| Err(server.health.failure().unwrap_or_else(|| no_answer(&server.url))))
    }
}

fn renew_now(server: &RemoteServer, request: &Request) {
    request.spec().limit.hurry(clock::now());
    request.note_renewal(Renewal::None);
    server.wake_renewer.notify_one();
}

/// The error for a hold that JavaScript has released, or whose loss it has been told of.
pub fn not_held() -> Error {
    Error::new(Kind::NotAcquired, "still not acquired")
}
