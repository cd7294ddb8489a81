//! What a process does unasked: it sweeps and purges while it is in use, and closes its connections when it is idle.

use super::session::Session;
use super::sweep::sweep;
use ipc_mutex_backend::catch_panic;
use ipc_mutex_core::clock;
use ipc_mutex_core::time::Moment;
use std::rc::Rc;
use std::time::Duration;

const TTLS_PER_PURGE: u32 = 6;
const LONGEST_PAUSE: Duration = Duration::from_secs(600);
/// A sweep reads every lock, and so is rarer than a purge.
const PURGES_PER_SWEEP: u32 = 5;
/// After so long without a use, a process does no more chores. By default it also closes its connections then.
/// That leaves time to delete the heartbeat within the 10 s that the manual promises.
const IDLE: Duration = Duration::from_secs(9);
/// While a process is in use, it checks this often at most whether the use has ended.
const SHORTEST_IDLE: Duration = Duration::from_millis(100);
/// The call that ends a rest goes before the chores that have become due.
const HEAD_START: Duration = Duration::from_secs(1);

/// Runs until it is dropped. What fails is left to the next round.
pub async fn run(session: Rc<Session>) {
    let pause = (session.terms.ttl * TTLS_PER_PURGE).min(LONGEST_PAUSE);
    let (mut next_purge, mut next_sweep) = (clock::now() + pause, clock::now() + pause);
    let kept = session.idle_timeout.or(IDLE);
    let idle = kept.map_or(IDLE, |kept| kept.clamp(SHORTEST_IDLE, IDLE));
    loop {
        let (now, next_rest) = (clock::now(), session.activity.last_use() + idle);
        if now >= next_purge {
            if now >= next_sweep {
                next_sweep = now + pause * PURGES_PER_SWEEP;
                let _ = catch_panic(sweep(&session)).await;
            }
            while catch_panic(session.store.purge()).await == Ok(true) {}
            next_purge = clock::now() + pause;
        } else if now >= next_rest {
            rest(&session, kept).await;
        } else {
            clock::sleep(next_purge.min(next_rest).since(now)).await;
        }
    }
}

/// Sweeps at the start if the driver has seen a reason, and waits for that until `deadline`. A short-lived process never reaches a regular sweep.
pub async fn sweep_leftovers(session: &Rc<Session>, deadline: Moment) {
    if !session.store.has_leftover() {
        return;
    }
    let sweeper = session.clone();
    let swept = session.background.run(async move {
        let _use = sweeper.activity.begin();
        catch_panic(sweep(&sweeper)).await
    });
    tokio::select! {
        biased;
        _ = swept => {}
        () = clock::sleep(deadline.since(clock::now())) => {}
    }
}

/// Sends nothing more, and closes the connections when they have been unused for `kept`. Returns when the process is in use again.
async fn rest(session: &Session, kept: Option<Duration>) {
    let last_use = session.activity.last_use();
    // Without tickets, a renewal deletes the heartbeat.
    let _ = catch_panic(session.tickets.renew()).await;
    if let Some(kept) = kept {
        tokio::select! {
            biased;
            () = session.activity.used_after(last_use) => {}
            () = clock::sleep((last_use + kept).since(clock::now())) => {}
        }
        if session.activity.last_use() == last_use {
            session.has_rested.set(true);
            session.store.rest().await;
        }
    }
    session.activity.used_after(last_use).await;
    clock::sleep(HEAD_START).await;
}
