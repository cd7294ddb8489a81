//! The records of reservations and runs for the lock tables of this process. All threads share them.

use super::guard;
use super::record_json::{answer_json, operation, parse};
use ipc_mutex_local::reservations::Reservations;
use napi_derive::napi;
use parking_lot::Mutex;

static LOCAL: Mutex<Reservations> = Mutex::new(Reservations::new());
static CLUSTER: Mutex<Reservations> = Mutex::new(Reservations::new());
static LOCAL_RUNS: Mutex<Reservations> = Mutex::new(Reservations::new());
static CLUSTER_RUNS: Mutex<Reservations> = Mutex::new(Reservations::new());

/// Performs an operation on the reservations of `spm:`, or on those that a primary keeps for its workers. Returns the answer.
#[napi]
pub fn local_reservations(call: String, of_cluster: bool) -> guard::Result<String> {
    guard::run(|| perform(if of_cluster { &CLUSTER } else { &LOCAL }, &call))
}

/// As `localReservations`, for the records of runs.
#[napi]
pub fn local_runs(call: String, of_cluster: bool) -> guard::Result<String> {
    guard::run(|| perform(if of_cluster { &CLUSTER_RUNS } else { &LOCAL_RUNS }, &call))
}

fn perform(store: &Mutex<Reservations>, call: &str) -> String {
    answer_json(&store.lock().perform(operation(&parse(call))))
}
