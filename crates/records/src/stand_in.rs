//! For drivers with one connection per channel: on a server that has room for only one connection, that one serves both channels.
//!
//! Otherwise a process could get a lock that it cannot renew. Refusing the lock would not do either: processes that have one connection each would
//! wait for their second one forever.

use super::store::Channel;
use ipc_mutex_backend::SingleFlight;
use ipc_mutex_core::clock;
use ipc_mutex_core::error::Result;
use ipc_mutex_core::time::Moment;
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::spawn_local;

/// A login that takes longer may be waiting in a pooler's queue.
const SLOW_LOGIN: Duration = Duration::from_secs(1);
/// The pause after a failed login.
const RETRY: Duration = Duration::from_millis(250);

/// The two connections of a driver.
pub trait Connections: 'static {
    /// Whether the channel's own connection is open and has answered.
    fn is_open(&self, channel: Channel) -> bool;

    /// Resolves when the server answers on the channel's own connection. Opens that if necessary.
    fn ping(&self, channel: Channel) -> impl Future<Output = Result<()>>;
}

#[derive(Default)]
struct Opening {
    login: SingleFlight<bool>,
    /// When a login last failed or proved slow, unless one has succeeded since.
    failed: Rc<Cell<Option<Moment>>>,
}

impl Opening {
    /// Resolves with whether the connection is open. The login goes on if the caller leaves.
    fn attempt(&self, connections: &Rc<impl Connections>, channel: Channel) -> impl Future<Output = bool> {
        let (connections, failed) = (connections.clone(), self.failed.clone());
        self.login.join(async move {
            if let Some(failed) = failed.get() {
                clock::sleep((failed + RETRY).since(clock::now())).await;
            }
            let is_open = connections.ping(channel).await.is_ok();
            failed.set((!is_open).then(clock::now));
            is_open
        })
    }
}

#[derive(Default)]
pub struct StandIn([Opening; 2]);

impl StandIn {
    /// Whose connection carries the next message of the channel `own`. The caller bounds the wait.
    pub async fn choose(&self, connections: &Rc<impl Connections>, own: Channel) -> Channel {
        let (opening, other) = (&self.0[own as usize], own.other());
        if connections.is_open(own) || !connections.is_open(other) {
            opening.failed.set(None);
            return own;
        }
        if opening.failed.get().is_none() {
            tokio::select! {
                biased;
                is_open = opening.attempt(connections, own) => if is_open { return own },
                () = clock::sleep(SLOW_LOGIN) => opening.failed.set(Some(clock::now())),
            }
        }
        // What has ended one connection may have silenced the other, so that one must answer first. Logins go on meanwhile.
        let probed = connections.clone();
        let probe = spawn_local(async move { probed.ping(other).await });
        tokio::select! {
            biased;
            () = async { while !opening.attempt(connections, own).await {} } => own,
            answer = probe => if matches!(answer, Ok(Ok(()))) { other } else { own },
        }
    }
}
