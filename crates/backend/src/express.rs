//! What a server must offer for an express lane: its requests as bytes and its answers from bytes, without any I/O.
//!
//! The lane itself, and what it is for, is in `runtime/express`. It carries questions for a lock or permits and for its release, over a
//! connection that somebody else owns, and hears there when a lock that was waited for is handed over.
//!
//! Only Redis has a lane: its holds belong to no connection, so the runtime can adopt them. A PostgreSQL hold belongs to its connection; on etcd
//! and Consul the server's own time dominates.

use super::net::tls::DetachedTls;
use super::{Identity, LockRequest, Owner};
use crate::url::Server;
use async_trait::async_trait;
use ipc_mutex_core::time::Moment;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// What a [`Backend`](crate::Backend) does for its lane, on the runtime's thread.
#[async_trait(?Send)]
pub trait LaneSupport {
    /// Where the lane leads. `None` if this URL or server allows no lane.
    fn router(&self) -> Option<Box<dyn Router>>;

    /// Takes over an ask that was granted on the lane, where the question for it was sent at `sent`: from now on it is looked after like any hold.
    fn adopt(&self, ask: Rc<LockRequest>, sent: Moment);

    /// Sees to it that nothing more arrives at the server by a connection of the lane which may still carry a request for `id`.
    async fn cut(&self, id: &str, line: &Name) -> ipc_mutex_core::error::Result<()>;
}

/// Names the way to one node of a server. Never 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RouteId(pub u32);

impl RouteId {
    pub fn unique() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(1);
        Self(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

/// Where a server's lane leads, by what the store knows at this moment. Called from any thread, under the lane's lock.
pub trait Router: Send {
    /// The route to the node that has the lock `id`. `None` leaves the lock to the runtime.
    fn route(&self, id: &str) -> Option<RouteId>;

    /// The same, but only if the store would accept a grant of that node `now`.
    fn granting_route(&self, id: &str, now: Moment) -> Option<RouteId>;

    /// `None` once the store has left the route, which is for good.
    fn address(&self, route: RouteId) -> Option<SocketAddr>;

    /// What a new connection on the route speaks.
    fn protocol(&self, route: RouteId, server: &Server, identity: &Arc<Identity>) -> Option<Protocol>;
}

pub struct Protocol {
    pub wire: Box<dyn Wire>,
    pub tls: Option<DetachedTls>,
}

/// A connection of the lane, by which the server's own view of it can be found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Name {
    /// What the server shows of it; no other connection of any process has this name.
    pub text: String,
    /// The server's number for it.
    pub client: Option<i64>,
}

/// What was sent, in the order in which the server answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Question {
    Greeting,
    Ask,
    Release,
    /// A release that hands the lock on if somebody waits.
    HandOver,
}

/// What the server said.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answer {
    /// The greeting was accepted; with the server's number for the connection where it says that.
    Welcome {
        client: Option<i64>,
    },
    Held {
        token: Option<u64>,
    },
    /// Somebody else has the lock, or is before us; nothing of the ask is at the server.
    Busy,
    /// The ask waits at the server, and [`News`] will come when it is granted.
    Queued,
    Freed,
    /// Nothing was done: somebody may wait, so that [`Question::HandOver`] is what to say, or the ask for a crowded lock.
    Awaited,
    /// An error, or an answer that does not belong to the question: somebody else must ask again.
    Unclear,
    /// As before, and nothing else would be answered better on this connection: it is to be closed.
    Elsewhere,
}

/// What came is not what the server speaks: nothing on this connection can be understood any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Garbled;

/// What the server says without being asked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum News {
    /// The lock was handed to an owner that waited, after it was told to wait.
    Granted { owner: Owner, token: Option<u64> },
    /// What this owner knows is no longer true: somebody else must ask again.
    Changed { owner: Owner },
}

/// One connection's language.
///
/// A question may be kept back until [`Wire::depart`], to share a command with others. So the methods that ask give how many earlier questions
/// will be answered after the new one.
pub trait Wire: Send {
    /// The first bytes on a connection that is to be called `name`; gives the number of answers that follow.
    fn greet(&mut self, name: &str, out: &mut Vec<u8>) -> usize;

    /// Whether an ask can wait here: the server brings news to this connection.
    fn listens(&self) -> bool;

    /// Takes the lock if it is free. Else it takes nothing, unless the lock `is_crowded` and the ask may wait at the server. `Backend::acquire` and
    /// `Backend::release` of the same owner must find what this has taken.
    fn ask(&mut self, ask: &LockRequest, is_crowded: bool, out: &mut Vec<u8>) -> usize;

    /// Frees the lock, if there is nothing else to do with that; else does nothing.
    fn release(&mut self, ask: &LockRequest, out: &mut Vec<u8>) -> usize;

    /// Frees the lock, or hands it to whoever waits for it.
    fn hand_over(&mut self, ask: &LockRequest, out: &mut Vec<u8>) -> usize;

    /// Writes the questions that were kept back.
    fn depart(&mut self, out: &mut Vec<u8>);

    /// What came in; in pieces of any size.
    fn feed(&mut self, bytes: &[u8]);

    /// The next answer, if all of it has come; it is the one to `question`. What the server says before it, or instead, is kept as news.
    ///
    /// # Errors
    /// What came cannot be understood.
    fn answer(&mut self, question: Question) -> Result<Option<Answer>, Garbled>;

    /// The next of the news; for a connection on which no answer is to come, `unasked`, what has come is all news.
    ///
    /// # Errors
    /// What came cannot be understood, or is an answer although it is `unasked`.
    fn news(&mut self, unasked: bool) -> Result<Option<News>, Garbled>;
}
