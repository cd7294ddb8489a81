//! Takes and frees many locks with few statements.
//!
//! After each statement, the server walks through all locks of the session. With one statement per lock, the time would grow with the square of their number.

use super::calls;
use crate::backend::pgsql::client::fault::{self, Fault};
use crate::backend::pgsql::mutex::key::Key;
use crate::backend::pgsql::mutex::sql::{Call, Verb};
use crate::backend::pgsql::session::dedicated::Session;
use crate::backend::pgsql::session::group::Purpose;
use crate::core::mode::Mode;
use std::cell::RefCell;
use std::rc::Rc;
use tokio::sync::{Semaphore, oneshot};
use tokio_postgres::types::FromSqlOwned;

/// So many statements for one lock each are under way before calls gather in batches.
const STATEMENTS: usize = 1;
/// The most keys in one statement.
const KEYS: usize = 1024;

type Answer<T> = Result<T, Fault>;

struct Batch<T> {
    session: Rc<Session>,
    call: Call,
    callers: RefCell<Vec<(Key, oneshot::Sender<Answer<T>>)>>,
}

/// The calls of one kind, each of which the server answers with a `T`.
pub struct Batches<T> {
    /// The statements for one key and for several.
    verbs: [Verb; 2],
    statements: Semaphore,
    unsent: RefCell<Vec<Rc<Batch<T>>>>,
}

impl<T: FromSqlOwned + Copy + 'static> Batches<T> {
    pub fn new(one: Verb, each: Verb) -> Rc<Self> {
        Rc::new(Self {
            verbs: [one, each],
            statements: Semaphore::new(STATEMENTS),
            unsent: RefCell::default(),
        })
    }

    /// After an error, the statement may have had its effect all the same.
    pub async fn call(self: &Rc<Self>, session: &Rc<Session>, mode: Mode, key: Key) -> Answer<T> {
        let [one, each] = self.verbs;
        // In a box, so that the callers in a batch carry no room for it.
        let alone = || Box::pin(calls::one(session, one, mode, key, None));
        if session.purpose != Purpose::Main {
            return alone().await;
        }
        if let Ok(_turn) = self.statements.try_acquire() {
            return alone().await;
        }
        let (answer, answered) = oneshot::channel();
        let call = Call {
            verb: each,
            mode,
            shape: key.shape(),
        };
        self.batch_for(session, call).callers.borrow_mut().push((key, answer));
        answered.await.unwrap_or_else(|_| Err(Fault::Refused(session.lost())))
    }

    fn batch_for(self: &Rc<Self>, session: &Rc<Session>, call: Call) -> Rc<Batch<T>> {
        let fits = |batch: &&Rc<Batch<T>>| {
            batch.call == call && Rc::ptr_eq(&batch.session, session) && batch.callers.borrow().len() < KEYS
        };
        if let Some(batch) = self.unsent.borrow().iter().rev().find(fits) {
            return batch.clone();
        }
        let batch = Rc::new(Batch {
            session: session.clone(),
            call,
            callers: RefCell::default(),
        });
        self.unsent.borrow_mut().push(batch.clone());
        tokio::task::spawn_local(self.clone().send(batch.clone()));
        batch
    }

    /// Runs behind the tasks that are ready now, whose calls join the batch.
    async fn send(self: Rc<Self>, batch: Rc<Batch<T>>) {
        self.unsent.borrow_mut().retain(|other| !Rc::ptr_eq(other, &batch));
        let callers = batch.callers.take();
        let answers = calls::each(&batch.session, batch.call, callers.iter().map(|(key, _)| *key)).await;
        let missing = || Fault::Refused(fault::not_postgresql(&batch.session.peer));
        for (at, (_, caller)) in callers.into_iter().enumerate() {
            let _ = caller.send(match &answers {
                Ok(answers) => answers.get(at).copied().ok_or_else(missing),
                Err(fault) => Err(fault.clone()),
            });
        }
    }
}
