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

/// So many statements for one lock each are under way before calls gather in batches.
const STATEMENTS: usize = 2;
/// The most keys in one statement.
const KEYS: usize = 1024;

type Answer = Result<bool, Fault>;

struct Batch {
    session: Rc<Session>,
    call: Call,
    callers: RefCell<Vec<(Key, oneshot::Sender<Answer>)>>,
}

pub struct Batches {
    statements: Semaphore,
    unsent: RefCell<Vec<Rc<Batch>>>,
}

impl Batches {
    pub fn new() -> Rc<Self> {
        Rc::new(Self {
            statements: Semaphore::new(STATEMENTS),
            unsent: RefCell::default(),
        })
    }

    /// Whether the lock was free. After an error, the session may have the lock all the same.
    pub async fn try_lock(self: &Rc<Self>, session: &Rc<Session>, mode: Mode, key: Key) -> Answer {
        self.call(session, [Verb::Try, Verb::TryEach], mode, key).await
    }

    /// Whether the session had the lock.
    pub async fn unlock(self: &Rc<Self>, session: &Rc<Session>, mode: Mode, key: Key) -> Answer {
        match session.purpose {
            Purpose::Main => self.call(session, [Verb::Free, Verb::FreeEach], mode, key).await,
            Purpose::Wait | Purpose::Service => calls::one(session, Verb::Free, mode, key, None).await,
        }
    }

    async fn call(self: &Rc<Self>, session: &Rc<Session>, [one, each]: [Verb; 2], mode: Mode, key: Key) -> Answer {
        if let Ok(_turn) = self.statements.try_acquire() {
            return calls::one(session, one, mode, key, None).await;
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

    fn batch_for(self: &Rc<Self>, session: &Rc<Session>, call: Call) -> Rc<Batch> {
        let fits = |batch: &&Rc<Batch>| {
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
    async fn send(self: Rc<Self>, batch: Rc<Batch>) {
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
