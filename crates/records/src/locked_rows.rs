//! Tracks the records whose database rows another transaction may have locked. Swaps of many records travel in one batch, and one locked row blocks it all.
//! So the keys of a blocked batch become *suspects*, and the server is asked about a suspect before its next swap is sent.

use super::store::{Channel, Key, Store};
use ipc_mutex_backend::{catch_panic, url};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::time::Moment;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

/// A suspect whose record this process has not tried to swap for this long may be forgotten.
const MEMORY: Duration = Duration::from_secs(600);

#[derive(Default)]
pub struct LockedRows {
    suspects: RefCell<BTreeMap<Key, Moment>>,
}

impl LockedRows {
    pub fn suspect(&self, keys: impl Iterator<Item = Key>) {
        let (mut suspects, now) = (self.suspects.borrow_mut(), clock::now());
        suspects.retain(|_, since| now.since(*since) < MEMORY);
        suspects.extend(keys.map(|key| (key, now)));
    }

    /// Those of `keys` that are still locked. Costs a round trip only if one of them is a suspect.
    pub async fn among(
        &self,
        keys: impl Iterator<Item = &Key>,
        store: &dyn Store,
        channel: Channel,
    ) -> Result<Vec<Key>> {
        let suspects = Vec::from_iter(
            keys.filter(|key| self.suspects.borrow_mut().remove(key).is_some())
                .cloned(),
        );
        if suspects.is_empty() {
            return Ok(suspects);
        }
        let locked = match catch_panic(store.locked(channel, &suspects)).await {
            Err(error) if error.kind == Kind::Connect => return Err(error),
            // An old server may be unable to report locked rows. The swaps are then sent anyway, and are blocked again if a row is still locked.
            outcome => outcome.unwrap_or_default(),
        };
        self.suspect(locked.iter().cloned());
        Ok(locked)
    }
}

pub fn error(key: &Key) -> Error {
    let (space, name) = (key.space.name(), url::shown(&key.id));
    let message = format!(
        "another transaction blocks the row of {space} \"{name}\": end it, or check the synchronous standby or replica"
    );
    Error::new(Kind::Connect, message)
}
