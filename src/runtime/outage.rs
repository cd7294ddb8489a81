//! The connection to a server is gone: it is tried until the server answers, so that "reconnect" comes also where nobody asks anything.

use super::entry::Entry;
use crate::backend::net::backoff::Backoff;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// A look at the server may be answered by what is known from a moment ago, which may be before the outage.
const MOMENT: Duration = Duration::from_secs(1);

/// Runs until the server has answered, or somebody else has found that it does.
pub async fn end(entry: Rc<Entry>) {
    let mut pause = Backoff::default();
    while entry.is_away() {
        tokio::select! {
            biased;
            () = entry.reconnected.notified() => continue,
            () = sleep(MOMENT + pause.next_pause()) => {}
        }
        if !entry.is_away() {
            return;
        }
        let limit = entry.server.options.connect_timeout;
        if matches!(timeout(limit, entry.check()).await, Ok(Ok(()))) {
            entry.tell_reconnected();
        }
    }
}
