//! Who shares a message, and who is told of a refusal.

use super::*;
use crate::client::{link::Link, reply::Reply, route::Priority};
use futures_util::future::join_all;
use ipc_mutex_backend::options::{Credentials, RemoteOptions};
use ipc_mutex_backend::url::{Address, Server};
use reqwest::StatusCode;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::LocalSet;

/// The answers to so many transactions that were begun together, and how many messages that took. The server refuses what is about this key.
fn answers(count: usize, refused: &str) -> (Vec<bool>, usize) {
    let address = Address {
        host: "consul".into(),
        port: 1,
    };
    let link = Link::new(&Server {
        scheme: crate::STORE.scheme,
        addresses: vec![address],
        credentials: Credentials::default(),
        database: None,
        options: RemoteOptions::default(),
    });
    let link = Rc::new(link.unwrap());
    let (calls, mut asked) = mpsc::unbounded_channel::<ipc_mutex_testing::interleavings::Call<Reply>>();
    link.simulate(calls);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build()
        .unwrap();
    LocalSet::new().block_on(&runtime, async {
        let mut messages = 0;
        let serve = async {
            while let Some(call) = asked.recv().await {
                messages += 1;
                let ops: Vec<Value> = serde_json::from_slice(&call.body).unwrap();
                let errors = ops.iter().enumerate().filter(|(_, op)| op["KV"]["Key"] == refused);
                let errors: Vec<Value> = errors.map(|(at, _)| json!({ "OpIndex": at, "What": "no" })).collect();
                let _ = call.answer.send(Some(Reply {
                    status: StatusCode::OK,
                    index: 0,
                    date: None,
                    body: json!({ "Results": null, "Errors": errors }).to_string().into_bytes(),
                }));
            }
        };
        let ask = |key: usize| link.txn_with_others(Priority::Call, vec![Op::CheckAbsent(key.to_string())]);
        let answers = tokio::select! {
            answers = join_all((0..count).map(ask)) => answers,
            () = serve => unreachable!(),
        };
        let is_done = |answer| matches!(answer, Ok(Outcome::Done(_)));
        (answers.into_iter().map(is_done).collect(), messages)
    })
}

#[test]
fn those_who_ask_together_share_messages() {
    assert_eq!(answers(2 * MOST, "none"), (vec![true; 2 * MOST], 2));
}

#[test]
fn only_the_one_at_fault_is_refused_and_the_others_go_again() {
    let (done, messages) = answers(8, "5");
    assert_eq!(done, [true, true, true, true, true, false, true, true]);
    assert_eq!(messages, 2);
}
