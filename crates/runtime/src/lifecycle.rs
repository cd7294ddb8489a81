//! Drives requests through their states: each transition with its notice to JavaScript and the task that follows it.

use super::adoption::Stage;
use super::commands::Notice;
use super::lock_queue::{Admission, LockQueue};
use super::request::{Phase, Request};
use super::server::RemoteServer;
use super::{acquire, release};
use ipc_mutex_backend::{Attempt, Grant, Owner};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind};
use ipc_mutex_core::time::Moment;
use std::rc::Rc;
use tokio::task::spawn_local;
use tokio::time::Instant;

/// Gives a new request its place in the local queue, now. The request goes to the server when its turn comes.
pub fn enter(server: &Rc<RemoteServer>, request: &Rc<Request>) {
    server
        .process
        .requests
        .borrow_mut()
        .insert(request.caller().call, request.clone());
    match server.queues.enter(request) {
        Admission::Admitted => start(server, request.clone(), false),
        Admission::Queued => {
            request.spec().delayed();
            if request.attempt() == Attempt::Try {
                spawn_local(run_queued_try(server.clone(), request.clone()));
            }
        }
        Admission::Busy => {
            server.notify(request, Notice::Busy);
            match request.needs_cleanup() {
                true => spawn_cleanup(server, request),
                false => finish(server, request),
            }
        }
    }
}

/// Takes a request over from the [express lane](crate::express). Its last message there left at `sent`. `unanswered` means that the lane has sent a
/// release, which may have freed the lock. The lane ensures that the local queue of an adopted hold is empty, so `enter` admits the hold at once.
pub fn adopt(server: &Rc<RemoteServer>, request: &Rc<Request>, stage: Stage, sent: Moment, unanswered: bool) {
    if request.phase() == Phase::Held {
        if let Some(lane) = server.backend.express() {
            lane.adopt(request.spec().clone(), sent);
        }
        server.doubt_if_flushed_since(sent);
        wake_renewer_for(server, request);
    }
    enter(server, request);
    if stage == Stage::Releasing && request.release() {
        spawn_local(run_release(
            server.clone(),
            request.clone(),
            request.deadline(),
            unanswered,
        ));
    }
}

fn start(server: &Rc<RemoteServer>, request: Rc<Request>, was_queued: bool) {
    server
        .active
        .borrow_mut()
        .insert(request.spec().owner.clone(), request.clone());
    // A request from the express lane may be holding or releasing already, and then needs no task to acquire.
    if request.start(was_queued) {
        spawn_local(run_acquire(server.clone(), request));
    }
}

async fn run_acquire(server: Rc<RemoteServer>, request: Rc<Request>) {
    let answer = tokio::select! {
        // A stop that came together with a grant wins: the grant is given back.
        biased;
        () = request.stopped() => None,
        answer = acquire::acquire(&server, &request) => Some(answer),
    };
    match answer {
        Some(Ok(Some(grant))) => return hold(&server, &request, grant),
        Some(Ok(None)) => {
            server.notify(&request, Notice::Busy);
            // If a message of the express lane is still on its way, it could yet take the lock. The request then needs the cleanup below.
            if request.late_message().is_none() {
                return finish(&server, &request);
            }
        }
        Some(Err(error)) => server.notify(&request, Notice::Failed(error)),
        None => request.spec().answered(),
    }
    request.release();
    // Boxed, so that a request that is granted needs no room for this.
    Box::pin(run_cleanup(server, request)).await;
}

/// Answers a try in the local queue, unless its turn comes or it is withdrawn.
async fn run_queued_try(server: Rc<RemoteServer>, request: Rc<Request>) {
    let decided = tokio::select! {
        biased;
        () = request.finished() => return,
        decided = acquire::decide_queued_try(&server, &request) => decided,
    };
    if request.phase() == Phase::Queued {
        server.notify(&request, decided.map_or_else(Notice::Failed, |()| Notice::Busy));
        withdraw(&server, &request);
    }
}

fn hold(server: &Rc<RemoteServer>, request: &Rc<Request>, grant: Grant) {
    let queue = server.queue_of(request);
    let lost = match request.spec().is_overtaken(grant.token) {
        true => Some(server.stolen(request)),
        false => request.take_loss(),
    };
    request.hold(grant.token, hold_limit(server));
    end_robbed_holds(server, &queue, request, lost.is_some());
    server.doubt_if_flushed_since(grant.leased_at);
    wake_renewer_for(server, request);
    if lost.is_some() {
        // The lease ends before the grant is sent, because JavaScript may go on with the grant before it receives the loss.
        request.spec().ended();
    }
    server.notify(request, request.grant());
    queue.granted(request);
    if let Some(error) = lost {
        lose(server, request, error);
    }
}

fn hold_limit(server: &RemoteServer) -> Option<Moment> {
    server.url.options.max_hold.map(|limit| clock::now() + limit)
}

/// Ends the holds of this process that a new grant proves to be over, so that JavaScript receives the loss before the grant. Answers may come in
/// another order than the server's, so the tokens say which was last. `is_over`: the new grant itself is lost already.
fn end_robbed_holds(server: &Rc<RemoteServer>, queue: &LockQueue, granted: &Request, is_over: bool) {
    let token = granted.token();
    // A grant without `steal` counts too: it proves that the earlier hold of a thief is over.
    let is_earlier = |rival: &Request| match rival.token().zip(token) {
        Some((rival, token)) => rival <= token,
        None => !is_over && (granted.attempt() == Attempt::Steal || token.is_some()),
    };
    for rival in queue.rivals(granted) {
        match rival.phase() {
            // The rival keeps this grant's token. This hold may be over when the rival's own grant arrives, and the token still shows which came last.
            Phase::Acquiring => rival.spec().rival_granted(token),
            Phase::Held if is_earlier(&rival) => lose(server, &rival, server.stolen(&rival)),
            Phase::Queued | Phase::Held | Phase::Releasing | Phase::Done => {}
        }
    }
}

/// Wakes the task that renews holds, if `request` needs it before its next planned wake-up. That plan suits a fresh lease, but may be too late for an
/// older lease or a short limit. The task is not woken for every hold, because each wake-up scans all holds.
pub fn wake_renewer_for(server: &RemoteServer, request: &Request) {
    let moments = [
        request.renewal_due(),
        request.limit_due(),
        request.hold_ends(),
        request.spec().lease.valid_until(),
    ];
    let first = moments.into_iter().flatten().min();
    if !request.spec().lease.is_valid(clock::now()) || first.is_some_and(|first| first < server.renewer_wakes.get()) {
        server.wake_renewer.notify_one();
    }
}

/// The caller has released its hold at the moment `called`.
pub fn release(server: Rc<RemoteServer>, request: Rc<Request>, called: Moment) {
    if !expire_if_due(&server, &request, called) && request.release() {
        let deadline = Instant::now() + server.timeout();
        spawn_local(run_release(server, request, deadline, false));
    }
}

async fn run_release(server: Rc<RemoteServer>, request: Rc<Request>, deadline: Instant, unanswered: bool) {
    // The next waiters may be started already: their tasks run only after this task has sent the release.
    if server.backend.acquires_behind_release(request.spec()) {
        for next in server.queue_of(&request).make_way(&request) {
            start(&server, next, true);
        }
    }
    match release::release(&server, &request, deadline, unanswered).await {
        Ok(()) => {
            // Before the notice, so that the caller's next request may take the express lane.
            request.reopen_lane();
            server.notify(&request, Notice::Done);
        }
        Err(error) if error.kind == Kind::LockLost => server.notify(&request, Notice::Failed(error)),
        Err(error) => {
            server.notify(&request, Notice::Failed(error));
            return Box::pin(run_cleanup(server, request)).await;
        }
    }
    finish(&server, &request);
}

/// The hold is over without a release. JavaScript is notified first; the cleanup follows.
pub fn lose(server: &Rc<RemoteServer>, request: &Rc<Request>, error: Error) {
    match request.phase() {
        Phase::Acquiring => request.note_loss(error),
        Phase::Held => {
            request.spec().ended();
            server.notify(request, Notice::Lost(error));
            spawn_cleanup(server, request);
        }
        Phase::Queued | Phase::Releasing | Phase::Done => {}
    }
}

/// Ends the hold if its lease has run out, or it has reached a limit. Returns whether it did.
pub fn expire_if_due(server: &Rc<RemoteServer>, request: &Rc<Request>, now: Moment) -> bool {
    let spec = request.spec();
    if !spec.lease.expire(now) && request.hold_ends().is_none_or(|end| now < end) {
        return false;
    }
    let why = match spec.limit.reached(now) {
        _ if request.hold_limit().is_some_and(|limit| now >= limit) => {
            "it was held longer than max_hold allows".to_owned()
        }
        Some(length) => format!("it was held longer than maxHold ({} ms)", length.as_millis()),
        None if spec.limit.is_short() => "its lease, which maxHold shortens, could not be renewed in time".to_owned(),
        None => "its lease could not be renewed in time".to_owned(),
    };
    // A loss at a limit needs no `cause`. Any other loss gets the server's last failure, if any, which tells why the renewals failed.
    let is_at_limit = spec.limit.reached(now).is_some() || request.hold_limit().is_some_and(|limit| now >= limit);
    let failure = server.health.failure().filter(|_| !is_at_limit);
    let cause = failure.map(|failure| match failure.cause {
        Some(cause) => format!("{}: {cause}", failure.message),
        None => failure.message,
    });
    let error = server.lost(request, &why);
    lose(server, request, Error { cause, ..error });
    true
}

/// The server no longer has the hold of `owner`.
pub fn lose_owner(server: &Rc<RemoteServer>, owner: &Owner, error: impl FnOnce(&Request) -> Error) {
    if let Some(request) = server.request_of(owner) {
        lose(server, &request, error(&request));
    }
}

/// The server has given the hold of `owner` to a thief. Returns whether the runtime knows that owner.
pub fn stolen_from(server: &Rc<RemoteServer>, owner: &Owner) -> bool {
    let Some(request) = server.request_of(owner) else {
        return false;
    };
    match request.phase() {
        // The thief came first, so the release has freed nothing, whether or not it was answered. `release::release` reports the noted loss.
        Phase::Releasing => request.note_loss(server.stolen(&request)),
        _ => lose(server, &request, server.stolen(&request)),
    }
    true
}

/// The caller gives up. If `request` has a [successor](LockQueue::successor), the two swap callers: `request` goes on for the successor's caller, and the
/// successor is withdrawn in its place. Returns the request that is withdrawn.
pub fn cancel(server: &Rc<RemoteServer>, request: Rc<Request>) -> Rc<Request> {
    let successor = server.queue_of(&request).successor(&request, clock::now());
    if let Some(next) = &successor {
        request.swap_callers(next);
        let both = [&request, next].map(|each| (each.caller().call, each.clone()));
        server.process.requests.borrow_mut().extend(both);
        // The lock may have been granted while the cancellation was on its way, which is the usual case on a busy event loop.
        // The first caller never saw that grant, so the new caller gets it, and the hold's limits count from now.
        if request.restart_hold(hold_limit(server)) {
            request.spec().limit.restart(clock::now());
            wake_renewer_for(server, &request);
            server.notify(&request, request.grant());
        }
    }
    let withdrawn = successor.unwrap_or(request);
    withdraw(server, &withdrawn);
    withdrawn
}

/// Begins the end of a request in any phase; [`Request::finished`] waits for it.
pub fn withdraw(server: &Rc<RemoteServer>, request: &Rc<Request>) {
    match request.phase() {
        Phase::Queued if request.late_message().is_none() => finish(server, request),
        Phase::Acquiring => request.stop(),
        Phase::Queued | Phase::Held => spawn_cleanup(server, request),
        Phase::Releasing | Phase::Done => {}
    }
}

fn spawn_cleanup(server: &Rc<RemoteServer>, request: &Rc<Request>) {
    if request.release() {
        spawn_local(run_cleanup(server.clone(), request.clone()));
    }
}

async fn run_cleanup(server: Rc<RemoteServer>, request: Rc<Request>) {
    request.spec().ended();
    release::clean_up(&server, &request, || finish(&server, &request)).await;
}

/// Every request ends here: the process forgets it, and the next waiters get their turn.
fn finish(server: &Rc<RemoteServer>, request: &Request) {
    server.active.borrow_mut().remove(&request.spec().owner);
    server.process.requests.borrow_mut().remove(&request.caller().call);
    request.finish();
    for next in server.queues.leave(request) {
        start(server, next, true);
    }
}
