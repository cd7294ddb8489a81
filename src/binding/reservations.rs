//! The records of reservations: operations and answers as the JSON of `lib/models/model.d.ts`, and the stores in this process's memory.

use super::environment;
use super::guard;
use ipc_mutex_core::reservation::{Answer, Operation, Record, Swap, Version};
use ipc_mutex_local::reservations::Reservations;
use ipc_mutex_runtime::{Call, Command, MutexId};
use napi_derive::napi;
use parking_lot::Mutex;
use serde_json::Value;
use std::sync::Arc;

static LOCAL: Mutex<Reservations> = Mutex::new(Reservations::new());
static CLUSTER: Mutex<Reservations> = Mutex::new(Reservations::new());

/// A text that is no operation only lists: a worker's frame may hold anything.
fn parse(text: &str) -> Operation {
    operation(&serde_json::from_str(text).unwrap_or_default())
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
pub fn local_reservations(operation: String, of_cluster: bool) -> guard::Result<String> {
    let store = if of_cluster { &CLUSTER } else { &LOCAL };
    guard::run(|| answer_json(&store.lock().perform(parse(&operation))))
}

/// Performs an operation on the reservations of the mutex's server. `call` receives the answer.
#[napi]
pub fn remote_reservations(env: u32, call: u32, mutex: u32, operation: String) -> guard::Result<()> {
    guard::run(|| {
        if let Some(runtime) = environment::running() {
            runtime.send(Command::Reservations {
                mutex: MutexId(mutex),
                call: Call { env, cookie: call },
                operation: Box::new(parse(&operation)),
            });
        }
    })
}
