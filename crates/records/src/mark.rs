//! Stores the marks of `once()`, each in a record of its own. A *mark* is the start time of the latest period in which `once()` has run a job.

use super::client::Client;
use super::store::Space;
use ipc_mutex_backend::url;
use ipc_mutex_core::clock;
use ipc_mutex_core::error::Result;
use ipc_mutex_core::mark;
use ipc_mutex_core::time::Moment;
use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

/// How long the read of a mark is remembered. In a burst of calls, the job's request for the lock can come long after that read.
const LONGEST_CLAIM: Duration = Duration::from_secs(60);

/// Guesses which non-waiting requests come from `once()`. A copy of the package before 2.8.0 may share this addon, and its requests lack `is_job`.
/// Its `once()` reads the lock's mark by raising it to 0, and then tries the lock. So this map has the time of each such read, by lock id.
#[derive(Default)]
pub struct Jobs(RefCell<HashMap<Arc<str>, Moment>>);

impl Jobs {
    pub fn mark_read(&self, id: Arc<str>) {
        self.0.borrow_mut().insert(id, clock::now());
    }

    /// Whether a non-waiting request for `id` belongs to a job. Forgets the read of the mark, so that each read accounts for one request.
    pub fn take(&self, id: &str) -> bool {
        self.0.borrow_mut().remove(id).is_some()
    }

    /// Forgets old reads. A job that finds its period done never tries the lock, so `take` would never remove its read.
    pub fn forget_outdated(&self) {
        let now = clock::now();
        self.0.borrow_mut().retain(|_, read| now.since(*read) < LONGEST_CLAIM);
    }
}

pub async fn raise(client: &Client, id: Arc<str>, period: u64) -> Result<u64> {
    let place = format!("the mark of \"{}\"", url::shown(&id));
    let key = Space::Mark.key(id);
    let mut reply = client.read(key.clone()).await?;
    loop {
        let previous = reply
            .record
            .as_ref()
            .map_or(Ok(0), |record| mark::decode(record.body.as_bytes(), &place))?;
        if previous >= period {
            return Ok(previous);
        }
        reply = client
            .put(key.clone(), reply.version(), mark::encode(period).into())
            .await?;
        if reply.swapped {
            return Ok(previous);
        }
    }
}

pub async fn clear(client: &Client, id: Arc<str>) -> Result<()> {
    let key = Space::Mark.key(id);
    let mut reply = client.read(key.clone()).await?;
    while let Some(version) = reply.version() {
        reply = client.delete(key.clone(), version).await?;
    }
    Ok(())
}
