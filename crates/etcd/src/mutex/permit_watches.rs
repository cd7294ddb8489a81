//! The watches of a process that waits for permits. They last from one wait to the next, because a new watch costs two round trips.

use super::acquire::{SAFETY_NET, SECOND_LOOK};
use super::keys::Keys;
use super::permit_view::PermitView;
use super::state::Mutexes;
use crate::client::fault::Fault;
use crate::client::watch::{MENDING, Watcher};
use futures_util::future::select_all;
use ipc_mutex_admission::Obstacle;
use ipc_mutex_core::clock;
use std::collections::BTreeMap;

#[derive(Default)]
pub struct PermitWatches {
    /// By their keys or prefixes.
    all: BTreeMap<String, Watcher>,
    owes_second_look: bool,
}

impl PermitWatches {
    /// Resolves when the waiter at `position` should read again.
    pub async fn change(
        &mut self,
        mutexes: &Mutexes,
        keys: &Keys,
        view: &PermitView,
        position: usize,
    ) -> Result<(), Fault> {
        let (watched, place) = match view.census.obstacle(position) {
            Obstacle::Place(place) => (vec![&keys.queue], Some(place)),
            Obstacle::Anybody if view.census.is_closed => (vec![&keys.main], None),
            Obstacle::Anybody if position == 0 => (vec![&keys.readers], None),
            Obstacle::Anybody => (vec![&keys.readers, &keys.queue], None),
        };
        let cluster = &mutexes.cluster;
        for key in watched {
            if !self.all.contains_key(key) {
                let _turn = mutexes.looking.acquire().await;
                self.all
                    .insert(key.clone(), cluster.hub.watch(&cluster.link, key).await?);
                self.owes_second_look = true;
            }
        }
        if self.owes_second_look && self.all.values().any(|watcher| watcher.since > view.revision()) {
            // A watch began after the view was read and may have missed a change, so the caller reads again.
            // Resetting `since` makes that happen only once: after a restore from a backup, later reads might never reach the watch's revision.
            self.all.values_mut().for_each(|watcher| watcher.since = 0);
            return Ok(());
        }
        let patience = if std::mem::take(&mut self.owes_second_look) {
            SECOND_LOOK
        } else {
            SAFETY_NET
        };
        tokio::select! {
            biased;
            () = self.next(keys, view.revision(), place) => {}
            () = clock::sleep(patience) => {}
        }
        Ok(())
    }

    /// Resolves when the key `place` is written or deleted after `revision`. Without a `place`, resolves when any watched key is deleted or the main key changes.
    /// Also resolves, after a pause, when a watch has ended.
    async fn next(&mut self, keys: &Keys, revision: i64, place: Option<&str>) {
        while let Some(change) = select_all(self.all.values_mut().map(|watcher| Box::pin(watcher.next())))
            .await
            .0
        {
            let matters = match place {
                Some(place) => change.key == place.as_bytes(),
                None => change.now.is_none() || change.key == keys.main.as_bytes(),
            };
            if matters && change.revision > revision {
                return;
            }
        }
        self.all.clear();
        clock::sleep(MENDING).await;
    }

    /// Discards the changes that the watches have buffered, which the next read will show. Otherwise they would pile up if no request waits again.
    pub fn skip_changes(&mut self) {
        self.all.values_mut().for_each(Watcher::skip_changes);
    }
}
