//! `maxStall`: ends the holds of a mutex whose event loop is blocked. The runtime's thread would otherwise renew them forever.
//!
//! JavaScript sends a heartbeat every quarter of `maxStall`, but at least once a second, so holds end up to that interval late.
//! A new hold that is still in the express lane can last a second or two longer, because the watchdog sees it only once the runtime has adopted it.

use super::commands::MutexId;
use super::health::Task;
use super::lifecycle;
use super::request::Phase;
use super::server::RemoteServer;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

/// How often the watchdog looks for new holds during a stall. Waiters still become holders then, and the express lane hands holds over.
const CHECK_EVERY: Duration = Duration::from_millis(50);

/// Starts a task that waits for `limit`, and from then on ends every hold of `mutex`. JavaScript's next heartbeat drops the task.
pub fn watchdog(server: Rc<RemoteServer>, mutex: MutexId, limit: Duration) -> Task {
    Task::spawn(async move {
        sleep(limit).await;
        loop {
            let mut holds = Vec::from_iter(server.active.borrow().values().cloned());
            holds.retain(|request| request.phase() == Phase::Held && request.caller().mutex == mutex);
            for hold in holds {
                let error = server.lost(&hold, "the event loop was blocked for longer than maxStall");
                lifecycle::lose(&server, &hold, error);
            }
            sleep(CHECK_EVERY).await;
        }
    })
}
