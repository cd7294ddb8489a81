//! Operations on the records of reservations and runs, and their answers, as the JSON of `lib/models/model.d.ts`.

use ipc_mutex_core::reservation::{Answer, Operation, Record, Swap, Version};
use serde_json::Value;
use std::sync::Arc;

/// Never fails, because a message from a cluster worker may hold any text. Text that is no JSON becomes `null`, which [`operation`] reads as a listing.
pub fn parse(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_default()
}

/// The number under which JavaScript awaits the answer to one call of a batch.
pub fn number_of(call: &Value) -> u32 {
    call["number"].as_u64().unwrap_or_default() as u32
}

pub fn operation(json: &Value) -> Operation {
    let Some(id) = json["id"].as_str().map(Arc::from) else {
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let prefixes = json["prefixes"].as_array().into_iter().flatten();
        return Operation::List {
            cursor: text(&json["cursor"]),
            prefixes: prefixes.filter_map(text).collect(),
        };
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
        r#"{{"swapped":{swapped},"records":[{}],"next":{},"now":{now},"resolution":{},"sweepAfter":{},"hasCheapReads":{}}}"#,
        Vec::from_iter(answer.records.iter().map(entry)).join(","),
        Value::from(answer.next.as_deref()),
        terms.resolution,
        Value::from(terms.sweep_after),
        terms.has_cheap_reads
    )
}
