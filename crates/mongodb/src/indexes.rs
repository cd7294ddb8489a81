//! Creates the collection's indexes in the background, and then inserts the document `clock`, whose presence tells all processes that the indexes exist.
//!
//! Building indexes can take seconds, so this uses a connection of its own. Locks work in the meantime.

use crate::client::Client;
use crate::commands;
use crate::document::COLLECTION;
use ipc_mutex_backend::Context;
use ipc_mutex_core::error::{Error, Kind, Result};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

/// The pause after a failed attempt.
const RETRY: Duration = Duration::from_secs(30);
/// How long a closing client waits for a running attempt to create the indexes. Without the wait, short-lived processes might never finish one.
const LAST_WAIT: Duration = Duration::from_secs(1);
/// MongoDB's codes for an index that exists with another name or other options. An operator has created that index, and it counts as ours.
const INDEX_CONFLICTS: [Option<i64>; 2] = [Some(85), Some(86)];

#[derive(Default)]
pub struct Indexes {
    /// The running attempt to create the indexes, if any. Dropping the `JoinSet` aborts it.
    attempt: RefCell<JoinSet<()>>,
    failure: Rc<LastFailure>,
}

#[derive(Default)]
struct LastFailure {
    at: Cell<Option<Instant>>,
    /// The error with which the server has refused an attempt. It is kept until `warn_of_refusal` reports it.
    unreported: Cell<Option<Error>>,
}

impl Indexes {
    /// Starts an attempt to create the indexes, unless one is under way or has failed recently.
    pub fn create(&self, client: &Rc<Client>) {
        let mut attempt = self.attempt.borrow_mut();
        attempt.try_join_next();
        if !attempt.is_empty() || self.failure.at.get().is_some_and(|at| at.elapsed() < RETRY) {
            return;
        }
        let (client, failure) = (client.clone(), self.failure.clone());
        attempt.spawn_local(async move {
            let deadline = client.deadline();
            match timeout_at(deadline, create(&client, deadline)).await {
                Ok(Ok(())) => return,
                Ok(Err(error)) if error.kind != Kind::Connect => failure.unreported.set(Some(error)),
                _ => {}
            }
            failure.at.set(Some(Instant::now()));
        });
    }

    /// Warns if the server has refused to create the indexes.
    /// Call this only after a successful write: a user who only reads leaves no documents behind, and needs no warning.
    pub fn warn_of_refusal(&self, context: &Context) {
        if let Some(error) = self.failure.unreported.take() {
            context.warn(
                "NO_INDEX",
                format!("the indexes of {COLLECTION} cannot be created, so released locks may pile up: {error}"),
            );
        }
    }

    pub async fn finish(&self) {
        let mut attempt = self.attempt.take();
        let _ = timeout(LAST_WAIT, attempt.join_next()).await;
    }
}

async fn create(client: &Client, deadline: Instant) -> Result<()> {
    let mut session = client.connect(deadline).await?;
    if let Err(failure) = session.write(commands::create_indexes(session.is_standalone())).await
        && !INDEX_CONFLICTS.contains(&failure.code)
    {
        return Err(failure.error);
    }
    // If another process has inserted the document first, the reply lists a duplicate key in `writeErrors`, which does not fail this call.
    session.write(commands::create_clock()).await?;
    Ok(())
}
