//! Chooses the connection for a message, in drivers that have one connection for work and one for renewals. If the server accepts only one of the two,
//! that connection *stands in* for the other, and carries the messages of both channels.
//!
//! Without this, a process could get a lock that it cannot renew. Waiting for both connections would not work either: on a full server, processes that have
//! one connection each would wait for their second one forever.

use super::store::Channel;
use ipc_mutex_backend::SingleFlight;
use ipc_mutex_core::clock;
use ipc_mutex_core::error::Result;
use ipc_mutex_core::time::Moment;
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::spawn_local;

/// How long a message waits for the login of its own connection before the other connection is tried.
/// A slower login may be stuck in the queue of a connection pooler.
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
    /// Returns the channel whose connection should carry the next message of the channel `own`. This has no timeout, so the caller must set one.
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
        // The failure that closed the connection of `own` may also have broken the other connection unnoticed.
        // So the other one must answer a ping before it is used. Logins for `own` continue during that ping.
        let probed = connections.clone();
        let probe = spawn_local(async move { probed.ping(other).await });
        tokio::select! {
            biased;
            () = async { while !opening.attempt(connections, own).await {} } => own,
            answer = probe => if matches!(answer, Ok(Ok(()))) { other } else { own },
        }
    }
}
