//! Background maintenance. While the application uses the engine, a process *sweeps* (removes the entries and records of dead processes) and
//! *purges* (lets the driver remove the remains of deleted records). An idle process *rests*: it sends nothing, and by default closes its connections.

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
/// After this long without a use, a process stops sweeping and purging. By default it also closes its connections then.
/// The manual promises closed connections after 10 s. The remaining second is for deleting the heartbeat, the record that shows that the process lives.
const IDLE: Duration = Duration::from_secs(9);
/// The shortest time without a use after which a process rests, however short `idle_timeout` is.
/// While the process is in use, `run` wakes at that interval to check whether the use has ended, so this limits how often it wakes.
const SHORTEST_IDLE: Duration = Duration::from_millis(100);
/// How long overdue sweeps and purges wait after a rest, so that they do not delay the call that has ended the rest.
const HEAD_START: Duration = Duration::from_secs(1);

/// Sweeps, purges and rests until the future is dropped. Errors are ignored, because the next round repeats the work.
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

/// Sweeps at startup if the driver has found a record that a dead process may have left. Waits for the sweep until `deadline` at most.
/// Without this sweep, short-lived processes would never clean up, because they exit before their first regular sweep.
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
    // An idle process has no entries to keep alive, so this renewal deletes its heartbeat.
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
