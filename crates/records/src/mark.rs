//! The marks of `once()`, a record each.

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

/// How long the try of a job may follow the read of its mark, as in a burst.
const LONGEST_CLAIM: Duration = Duration::from_secs(60);

/// Guesses the tries of jobs for a copy of the package before 2.8.0 that shares this addon, and whose requests lack `is_job`.
/// Its `once()` raises the mark of a lock to 0, and then tries that lock.
#[derive(Default)]
pub struct Jobs(RefCell<HashMap<Arc<str>, Moment>>);

impl Jobs {
    pub fn mark_read(&self, id: Arc<str>) {
        self.0.borrow_mut().insert(id, clock::now());
    }

    /// Whether a try for `id` belongs to a job. One read stands for one try.
    pub fn take(&self, id: &str) -> bool {
        self.0.borrow_mut().remove(id).is_some()
    }

    /// A job whose period is done tries nothing.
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
