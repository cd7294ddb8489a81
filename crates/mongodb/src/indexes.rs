//! Creates the indexes, and then the clock. That can take seconds, so it has a connection of its own. Locks work meanwhile.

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
/// How long a closing client waits for an attempt. Otherwise short-lived processes might never finish one.
const LAST_WAIT: Duration = Duration::from_secs(1);
/// An operator has created such an index with another name or other options.
const INDEX_CONFLICTS: [Option<i64>; 2] = [Some(85), Some(86)];

#[derive(Default)]
pub struct Indexes {
    /// At most one task, which a drop aborts.
    attempt: RefCell<JoinSet<()>>,
    failure: Rc<LastFailure>,
}

#[derive(Default)]
struct LastFailure {
    at: Cell<Option<Instant>>,
    /// A refusal, until the user has been warned.
    unreported: Cell<Option<Error>>,
}

impl Indexes {
    /// Begins an attempt, unless one is under way or has failed recently.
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

    /// To be called after a write. A user who only reads needs no warning.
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
    // If another process was faster, the reply only lists a duplicate key.
    session.write(commands::create_clock()).await?;
    Ok(())
}
