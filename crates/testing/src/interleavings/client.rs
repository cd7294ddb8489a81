//! What the processes do.

use super::Server;
use ipc_mutex_backend::{AcquireError, Attempt, Backend, LockRequest, Owner};
use ipc_mutex_core::mode::Mode;
use std::cell::Cell;
use std::rc::Rc;
use tokio::sync::Notify;

/// What a process does, one after another: each is asked for, held for a while and released.
pub type Script<'a> = &'a [(Mode, Attempt)];

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Phase {
    /// It gets what it has at the server all its life.
    Beginning,
    Asking,
    Holding {
        mode: Mode,
        token: u64,
    },
    Leaving,
    Done,
}

/// What a process and the test tell each other.
pub struct Client {
    pub phase: Cell<Phase>,
    /// The hold may end, or the call is given up.
    pub go_on: Notify,
}

/// Does what the script says; the test decides how long each hold lasts.
pub async fn live<S: Server>(number: usize, backend: Rc<S::Backend>, client: Rc<Client>, script: Vec<(Mode, Attempt)>) {
    S::begin(&backend).await;
    for (at, (mode, attempt)) in script.iter().enumerate() {
        client.phase.set(Phase::Asking);
        let owner = Owner(format!("{number}-{at}").into());
        let ask = Rc::new(LockRequest::new(
            "x".into(),
            owner,
            *mode,
            *attempt,
            backend.terms().lease,
        ));
        let taken = loop {
            tokio::select! {
                biased;
                () = client.go_on.notified() => break None,
                answer = backend.acquire(ask.clone()) => match answer {
                    Ok(taken) => break taken.token,
                    Err(AcquireError::Busy) => break None,
                    Err(AcquireError::Unavailable(_) | AcquireError::Withheld(_)) => {}
                    Err(AcquireError::Fatal(error)) => panic!("{error:?}"),
                },
            }
        };
        if let Some(token) = taken {
            client.phase.set(Phase::Holding { mode: *mode, token });
            client.go_on.notified().await;
        }
        client.phase.set(Phase::Leaving);
        while backend.release(ask.clone()).await.is_err() {}
    }
    client.phase.set(Phase::Done);
}
