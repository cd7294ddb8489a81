//! An open transaction: behind a pooler in transaction mode, the only way to keep a server session.
//!
//! The server ends a transaction that stays idle for longer than `ttl`. The server's process is never cancelled or terminated from here,
//! because the pooler may have lent it to another client by then.

use super::pool::{Pool, closed};
use crate::client::connection::{Connection, Rows};
use ipc_mutex_backend::Event;
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::time::Moment;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use tokio::sync::{Mutex, mpsc, oneshot, watch};

/// An error undoes only what follows the savepoint. Without one, the error would free the transaction's locks.
const SAVEPOINT: &str = "SAVEPOINT ipc_mutex";
/// Turns `transaction_timeout` off, which would end a long hold. Servers before version 17 lack that setting.
const NO_TIME_LIMIT: &str = "SELECT pg_catalog.set_config('transaction_timeout', '0', true) \
     WHERE pg_catalog.current_setting('transaction_timeout', true) IS NOT NULL";

type Statement = (String, oneshot::Sender<Result<Rows>>);

/// A task owns the connection, so the future of every method is safe to drop. Dropping the transaction rolls it back.
pub struct Transaction {
    /// `None` once the rollback is requested.
    statements: RefCell<Option<mpsc::UnboundedSender<Statement>>>,
    outcome: watch::Receiver<Option<Result<()>>>,
    confirmed: Cell<Moment>,
    heartbeat: Mutex<()>,
}

impl Transaction {
    /// Begins a transaction called `name`. The last row of the answer belongs to `select`, whose locks last until the transaction ends.
    /// The `seat` is dropped at that end.
    pub fn begin<Seat: 'static>(
        pool: &Rc<Pool>,
        seat: Seat,
        name: &str,
        select: &str,
    ) -> (Self, impl Future<Output = Result<Rows>> + use<Seat>) {
        let (begin, name) = (pool.begin(), literal(name));
        let sql = format!("{begin} SET LOCAL application_name = {name}; {NO_TIME_LIMIT}; {select}; {SAVEPOINT}");
        let (statements, inbox) = mpsc::unbounded_channel();
        let (first, answer) = oneshot::channel();
        let (report, outcome) = watch::channel(None);
        let its_pool = pool.clone();
        pool.spawn(async move {
            report.send_replace(Some(run(&its_pool, (sql, first), inbox).await));
            drop(seat);
            Ok(())
        });
        let transaction = Self {
            statements: RefCell::new(Some(statements)),
            outcome,
            confirmed: Cell::new(clock::now()),
            heartbeat: Mutex::default(),
        };
        (transaction, async { answer.await.map_err(closed)? })
    }

    /// Whether the transaction has neither failed nor been told to roll back.
    pub fn is_open(&self) -> bool {
        self.statements.borrow().as_ref().is_some_and(|task| !task.is_closed())
    }

    /// The transaction was alive after this moment, from which its lease counts.
    pub fn confirmed(&self) -> Moment {
        self.confirmed.get()
    }

    /// A failure of `sql` leaves the transaction open, unless the connection has ended.
    pub async fn query(&self, sql: String) -> Result<Rows> {
        let (sent, (answer, answered)) = (clock::now(), oneshot::channel());
        let _ = self.statements.borrow().as_ref().map(|task| task.send((sql, answer)));
        let Ok(rows) = answered.await else {
            let why = self.ended().await.err().unwrap_or_else(|| closed(()));
            return Err(Error {
                kind: Kind::Connect,
                ..why
            });
        };
        rows.inspect(|_| self.confirmed.update(|known| known.max(sent)))
    }

    /// Resolves when the server has answered a message that left after this call. Callers share heartbeats.
    pub async fn confirm(&self) -> Result<()> {
        let called = clock::now();
        let _turn = self.heartbeat.lock().await;
        match self.is_open() && self.confirmed() > called {
            true => Ok(()),
            false => self.query("SELECT 1".to_owned()).await.map(drop),
        }
    }

    /// Executes `sql` and commits. Then begins an empty transaction, because the task that owns the connection always ends with `ROLLBACK`.
    pub async fn commit(self, pool: &Pool, sql: &str) -> Result<Rows> {
        self.query(format!("{sql}; COMMIT; {}", pool.begin())).await
    }

    /// Requests the rollback, which is sent once the message under way is answered.
    pub fn roll_back(&self) {
        self.statements.take();
    }

    /// Resolves when the server has confirmed the rollback. `Err`: the transaction did not begin, or its connection is closed.
    pub async fn ended(&self) -> Result<()> {
        let mut outcome = self.outcome.clone();
        let outcome = outcome.wait_for(Option::is_some).await.map_err(closed)?;
        outcome.clone().unwrap_or(Ok(()))
    }
}

async fn run(pool: &Pool, (sql, first): Statement, inbox: mpsc::UnboundedReceiver<Statement>) -> Result<()> {
    let (connection, answer) = match pool.start(&sql).await {
        Ok((connection, rows)) => (Ok(connection), Ok(rows)),
        Err(error) => (Err(error.clone()), Err(error)),
    };
    let _ = first.send(answer);
    let connection = connection?;
    let outcome = serve(pool, &connection, inbox).await;
    pool.give_back(connection);
    outcome.inspect_err(|_| pool.login.context.tell(Event::Disconnected))
}

async fn serve(pool: &Pool, connection: &Connection, mut inbox: mpsc::UnboundedReceiver<Statement>) -> Result<()> {
    let undo = format!("ROLLBACK TO {SAVEPOINT}");
    loop {
        let next = tokio::select! {
            biased;
            why = connection.ended() => return Err(why),
            next = inbox.recv() => next,
        };
        let Some((sql, answer)) = next.filter(|_| !inbox.is_closed()) else {
            return connection.execute_or_close("ROLLBACK").await;
        };
        if !answer.is_closed() {
            let _ = answer.send(connection.execute(&sql, &undo, pool.login.terms.ttl).await);
        }
    }
}

/// `text` as a constant of SQL, whatever `standard_conforming_strings` and the database's encoding are. The server keeps only ASCII in a name.
fn literal(text: &str) -> String {
    let printable = text.replace(|character| !matches!(character, ' '..='~'), "?");
    format!("E'{}'", printable.replace('\\', r"\\").replace('\'', "''"))
}
