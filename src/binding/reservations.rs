//! The records of reservations and runs: operations and answers as the JSON of `lib/models/model.d.ts`, and the stores in this process's memory.

use super::environment;
use super::guard;
use ipc_mutex_core::reservation::{Answer, Operation, Record, Space, Swap, Version};
use ipc_mutex_local::reservations::Reservations;
use ipc_mutex_runtime::{Call, Command, MutexId, random_word};
use napi_derive::napi;
use parking_lot::Mutex;
use serde_json::Value;
use std::sync::Arc;

static LOCAL: Mutex<Reservations> = Mutex::new(Reservations::new());
static CLUSTER: Mutex<Reservations> = Mutex::new(Reservations::new());
static LOCAL_RUNS: Mutex<Reservations> = Mutex::new(Reservations::new());
static CLUSTER_RUNS: Mutex<Reservations> = Mutex::new(Reservations::new());

/// A version 4 UUID of two [`random_word`]s. The generator of Node.js repeats itself in processes that were restored from one memory image.
#[napi]
pub fn random_uuid() -> guard::Result<String> {
    guard::run(|| {
        let bits = u128::from(random_word()) << 64 | u128::from(random_word());
        uuid::Builder::from_random_bytes(bits.to_be_bytes())
            .into_uuid()
            .to_string()
    })
}

/// A worker's frame may hold any text. One that is no JSON becomes `null`, an operation that only lists.
fn parse(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_default()
}

/// Of one call in a batch.
pub fn number_of(call: &Value) -> u32 {
    call["number"].as_u64().unwrap_or_default() as u32
}

pub fn operation(json: &Value) -> Operation {
    let Some(id) = json["id"].as_str().map(Arc::from) else {
        return Operation::List(json["cursor"].as_str().map(str::to_owned));
    };
    let expect = json["expect"]["number"].as_u64().map(|number| Version {
        number,
        tag: json["expect"]["tag"].as_str().map(Arc::from),
    });
    let (body, life) = (json["body"].as_str().map(Arc::from), json["life"].as_u64());
    match (&expect, &body) {
        (None, None) => Operation::Read(id),
        _ => Operation::Swap(id, Swap { expect, body, life }),
    }
}

pub fn answer_json(answer: &Answer) -> String {
    let entry = |(id, record): &(Arc<str>, Record)| {
        let (id, body) = (Value::from(&**id), Value::from(&*record.body));
        let (number, tag) = (record.version.number, Value::from(record.version.tag.as_deref()));
        let written_at = record.written_at;
        format!(r#"{{"id":{id},"version":{{"number":{number},"tag":{tag}}},"writtenAt":{written_at},"body":{body}}}"#)
    };
    let Answer {
        swapped, now, terms, ..
    } = answer;
    format!(
        r#"{{"swapped":{swapped},"records":[{}],"next":{},"now":{now},"resolution":{},"sweepAfter":{}}}"#,
        Vec::from_iter(answer.records.iter().map(entry)).join(","),
        Value::from(answer.next.as_deref()),
        terms.resolution,
        Value::from(terms.sweep_after)
    )
}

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

/// `calls` is a JSON array of operations on the reservations of the mutex's server, each with a `number` that later receives its answer.
#[napi]
pub fn remote_reservations(env: u32, mutex: u32, calls: String) -> guard::Result<()> {
    guard::run(|| send(env, mutex, Space::Reservation, &calls))
}

/// As `remoteReservations`, for the records of runs.
#[napi]
pub fn remote_runs(env: u32, mutex: u32, calls: String) -> guard::Result<()> {
    guard::run(|| send(env, mutex, Space::Run, &calls))
}

fn send(env: u32, mutex: u32, space: Space, calls: &str) {
    let command = |json: &Value| Command::Reservations {
        mutex: MutexId(mutex),
        call: Call {
            env,
            cookie: number_of(json),
        },
        space,
        operation: Box::new(operation(json)),
    };
    // All are ready before the first one wakes the runtime's thread.
    let commands = Vec::from_iter(parse(calls).as_array().into_iter().flatten().map(command));
    if let Some(runtime) = environment::running() {
        commands.into_iter().for_each(|command| runtime.send(command));
    }
}
