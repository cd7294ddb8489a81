//! Finds marks, locks, runs and reservations in one scan.

use super::client::scan;
use super::mutex::{EVERY_LOCK, Locks, id_beside, lock_of};
use ipc_mutex_backend::survey::{Scope, Survey};
use ipc_mutex_core::error::Result;
use ipc_mutex_core::mark::Listed;
use ipc_mutex_core::reservation::Space;
use std::collections::BTreeSet;

pub async fn take(
    locks: &Locks,
    scope: &Scope,
    read_marks: impl AsyncFn(&[String]) -> Result<Vec<Listed>>,
) -> Result<Survey> {
    let keys = scan::all(&locks.client, EVERY_LOCK).await?;
    let beside = |part| included(scope, keys.iter().filter_map(|key| id_beside(key, part)));
    let marks = match scope.reads_marks {
        true => read_marks(&Vec::from_iter(beside("period"))).await?,
        false => Vec::new(),
    };
    Ok(Survey {
        marks,
        locks: included(scope, keys.iter().filter_map(|key| lock_of(key))),
        runs: beside(Space::Run.name()),
        reservations: beside(Space::Reservation.name()),
    })
}

fn included<'a>(scope: &Scope, ids: impl Iterator<Item = &'a str>) -> BTreeSet<String> {
    ids.filter(|id| scope.includes(id)).map(str::to_owned).collect()
}
