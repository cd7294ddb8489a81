//! Takes and frees many locks with few statements.
//!
//! After each statement, the server walks through all locks of the session. With one statement per lock, the time would grow with the square of the
//! number of locks.

use super::calls;
use crate::client::fault::{self, Fault};
use crate::mutex::key::Key;
use crate::mutex::sql::{Call, Verb};
use crate::session::dedicated::Session;
use futures_util::future::join_all;
use ipc_mutex_backend::{Batcher, Exchange, Part};
use ipc_mutex_core::mode::Mode;
use std::rc::Rc;
use tokio_postgres::types::FromSqlOwned;

/// The most keys in one statement.
const KEYS: usize = 1024;

/// Sends tries and releases in batches. A try is never sent ahead of an earlier release. After an error, a call may have had its effect all the same.
pub struct Batches(Rc<Batcher<Statements>>);

impl Batches {
    pub fn new() -> Self {
        Self(Batcher::new(Statements, usize::MAX))
    }

    /// See [`Verb::Try`].
    pub async fn try_lock(&self, session: &Rc<Session>, mode: Mode, key: Key) -> Result<Option<i32>, Fault> {
        self.call(session, Verb::Try, mode, key).await
    }

    /// Whether the session had the lock.
    pub async fn unlock(&self, session: &Rc<Session>, mode: Mode, key: Key) -> Result<bool, Fault> {
        Ok(self.call(session, Verb::Free, mode, key).await?.is_some())
    }

    async fn call(&self, session: &Rc<Session>, verb: Verb, mode: Mode, key: Key) -> Result<Option<i32>, Fault> {
        let shape = key.shape();
        let answer = self.0.submit(Item {
            session: session.clone(),
            call: Call { verb, mode, shape },
            key,
        });
        answer
            .await
            .unwrap_or_else(|_| Err(Fault::Refused(fault::not_postgresql(&session.peer))))
    }
}

struct Item {
    session: Rc<Session>,
    call: Call,
    key: Key,
}

struct Statements;

impl Exchange for Statements {
    type Item = Item;
    /// `None` if a try did not get the lock, or if a release found that the session did not have it.
    type Answer = Result<Option<i32>, Fault>;

    const SENDS_ABANDONED: bool = true;

    fn fitting<'a>(&self, waiting: impl Iterator<Item = &'a Item>) -> usize {
        waiting.take(KEYS).count()
    }

    async fn send(&self, mut parts: Vec<Part<Self>>) {
        parts.sort_by_key(|part| part.item.call.verb != Verb::Free);
        let kind_of = |part: &Part<Self>| (part.item.session.id, part.item.call);
        let mut statements = Vec::new();
        while let Some(kind @ (_, call)) = parts.first().map(kind_of) {
            let alike = parts.extract_if(.., |part| kind_of(part) == kind).collect();
            statements.push(async move {
                match call.verb == Verb::Free {
                    true => execute(alike, Verb::FreeEach, |was_held: bool| was_held.then_some(0)).await,
                    false => execute(alike, Verb::TryEach, |age| age).await,
                }
            });
        }
        join_all(statements).await;
    }
}

/// Answers calls of one kind with one statement. `verb` is its form for several keys.
async fn execute<T: FromSqlOwned>(parts: Vec<Part<Statements>>, verb: Verb, read: fn(T) -> Option<i32>) {
    let Item { session, call, key } = &parts[0].item;
    let answers = match parts.len() {
        1 => calls::one(session, call.verb, call.mode, *key, None)
            .await
            .map(|answer| vec![answer]),
        _ => calls::each(session, Call { verb, ..*call }, parts.iter().map(|part| part.item.key)).await,
    };
    match answers {
        Ok(answers) => std::iter::zip(parts, answers).for_each(|(part, answer)| part.answer(Ok(read(answer)))),
        Err(fault) => parts.into_iter().for_each(|part| part.answer(Err(fault.clone()))),
    }
}
