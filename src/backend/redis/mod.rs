//! Redis 6.2 and newer, and Valkey: a key per lock, as in 1.1.2, with a queue beside it.
//!
//! **The invariant.** The main key `<id>/lock.IPC-Mutex-rpm` exists exactly while somebody holds the lock, and names its holder, or says that the
//! entries of `readers` hold it. Whoever believes in a hold was named there at a moment not earlier than its lease's, by the server's own
//! answer, with an expiry of a whole ttl from then. What follows from that, and who keeps it:
//!
//! - *One or many, never both; first come, first served.* Everything that decides is a script and atomic: `lua/state.lua` reads and changes the state,
//!   `lua/queue.lua` picks who is next. `lua/words.lua` has the keys. The `express_` scripts do the simplest cases with fewer commands.
//! - *A hold is dated by what was proven.* A grant that answers a question, and a renewal, count from when they were sent. One that was waited for
//!   counts from the last question whose answer was that it had not come (`acquire.rs`); it names the question that it answers, and one that
//!   answers another is asked about. No clock but our own has a part in that.
//! - *A waiter is woken by what reaches its own connection.* Each connection has a channel of its own (`link.rs`), and a waiter's entry names that of
//!   the connection by which it asked last. A script passes over whoever is not there to hear.
//! - *A hold that is stolen is over at the server in the same step* (`lua/steal.lua`). Its process hears so over a channel that the first link subscribes
//!   to with its greeting, else with the next renewal.
//! - *Somebody looks after the lock.* Every waiter asks again soon after the lock may be free by itself, the first one first (`Place::pause`), and who asks
//!   makes the server hand it on to whose turn it is. Nobody depends on another's asking.
//! - *What was given up does nothing any more.* A connection is ended at the server before its successor is used (`connect.rs`), and one of the express
//!   lane before a lock that was asked for on it is given back ([`Redis::cut`](Backend::cut)).
//! - *Renewals do not queue behind work.* They have a connection of their own, opened with the first hold; until it is there they go by the one that is open
//!   (`renew.rs`).
//! - *A failure says what may end it* (`fault.rs`): nothing, time, or another connection. The last makes `link.rs` give the connection up.
//!
//! `model` tries the scripts and the waiting under every order of steps.
//!
//! What only 1.1.2 needs is in `legacy.rs` and `lua/legacy.lua`. The express lane's connections are JavaScript's own ([`mod@express`]); the same scripts and
//! calls (`calls.rs`, `script.rs`) serve both ways.

mod acquire;
mod answer;
mod calls;
mod connect;
mod express;
mod fault;
mod frame;
mod info;
mod legacy;
mod link;
mod list;
#[cfg(test)]
mod model;
mod renew;
mod script;
mod waiting;

use self::answer::Message;
use self::calls::Calls;
use self::fault::{Cure, Fault, Peer};
use self::link::{Link, Listener};
use self::waiting::Waiting;
use crate::backend::express::Name;
use crate::backend::{AcquireError, Backend, Context, Event, Grant, LockRequest, Owner, Released, Snapshot, Snapshots};
use crate::clock;
use crate::core::lease::LeaseConfig;
use crate::core::time::Moment;
use crate::error::Result;
use crate::options::Tls;
use crate::url::Server;
use async_trait::async_trait;
pub use express::express;
use redis::PushInfo;
use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// How long an answer of the server counts as news that it is there.
const FRESH: Duration = Duration::from_secs(1);

struct Redis {
    peer: Peer,
    terms: LeaseConfig,
    calls: Calls,
    foreground: Rc<Link>,
    renewal: Rc<Link>,
    waiting: Rc<Waiting>,
    /// The waiters for whom a renewal has found a grant.
    granted: RefCell<HashMap<Owner, Weak<LockRequest>>>,
    context: Context,
}

/// Connects to the server; resolves when it has answered.
///
/// Errors: `Kind::Connect` (nobody answers within `connect_timeout`), `Kind::Auth`, `Kind::Tls`, and `Kind::Server` for what is
/// not a primary of Redis 6.2 or Valkey. Must run inside a `LocalSet`.
pub async fn connect(server: &Server, context: Context) -> Result<Rc<dyn Backend>> {
    let (peer, reached, waiting) = (Peer::new(server), Rc::default(), Rc::<Waiting>::default());
    let link = |listener| Link::new(&peer, &context, &reached, listener);
    let (pushes, pushed) = mpsc::unbounded_channel();
    tokio::task::spawn_local(listen(context.clone(), waiting.clone(), pushed));
    let redis = Redis {
        terms: renew::terms(server.options.ttl),
        calls: Calls::new(server, context.identity.clone()),
        foreground: link(Some(Listener {
            pushes,
            waiting: waiting.clone(),
        })),
        renewal: link(None),
        peer,
        waiting,
        granted: RefCell::default(),
        context,
    };
    redis.foreground.live().await?;
    Ok(Rc::new(redis))
}

/// Passes grants on to the waiters, and thefts to the runtime, as long as a link may bring them.
async fn listen(context: Context, waiting: Rc<Waiting>, mut pushed: mpsc::UnboundedReceiver<PushInfo>) {
    while let Some(PushInfo { kind, data }) = pushed.recv().await {
        if let Some((owner, message)) = answer::published(&kind, &data) {
            if matches!(message, Message::Stolen) {
                context.tell(Event::Stolen(Owner(owner.into())));
            }
            waiting.tell(owner, |wait| wait.hear(message, clock::now()));
        }
    }
}

#[async_trait(?Send)]
impl Backend for Redis {
    fn terms(&self) -> LeaseConfig {
        self.terms
    }

    fn answered_recently(&self) -> bool {
        self.foreground.answered_within(FRESH)
    }

    async fn ping(&self) -> Result<()> {
        let late = |_| Err(self.peer.silent().into());
        let pinged = tokio::time::timeout(self.peer.patience(), self.foreground.ping()).await;
        pinged.unwrap_or_else(late)?;
        Ok(())
    }

    async fn acquire(&self, ask: Rc<LockRequest>) -> Result<Grant, AcquireError> {
        self.take(&ask).await
    }

    async fn release(&self, ask: Rc<LockRequest>) -> Result<Released> {
        if !ask.was_sent() {
            return Ok(Released::NotHeld);
        }
        let call = self.calls.release(&ask);
        let live = self.foreground.live().await?;
        let (_, value) = self.foreground.call(&live, &call).await?;
        if value == answer::STOLEN {
            ask.ended();
        }
        match answer::released(&value) {
            Some(true) => Ok(Released::Freed),
            Some(false) => Ok(Released::NotHeld),
            None => Err(self.peer.unexpected()),
        }
    }

    /// Holds and places expire unless they are renewed.
    fn abandon(&self, _ask: &LockRequest) -> bool {
        true
    }

    async fn renew(&self, asks: Vec<Rc<LockRequest>>) -> Result<Vec<Owner>> {
        self.keep(&asks).await
    }

    async fn query(&self, id: Arc<str>) -> Result<Snapshot> {
        let call = self.calls.query(&id);
        let live = self.foreground.live().await?;
        let (_, value) = self.foreground.call(&live, &call).await?;
        info::read(&value).ok_or_else(|| self.peer.unexpected())
    }

    async fn list(&self, _known: BTreeSet<Arc<str>>) -> Result<Snapshots> {
        self.snapshots().await
    }

    /// What happened to the connection since the question was sent says whether the hold may be gone with the server's data.
    fn adopt(&self, _ask: Rc<LockRequest>, sent: Moment) {
        self.renewal.prepare();
        if self.foreground.opened.get() > Some(sent) {
            self.context.tell(Event::Reconnected);
        }
    }

    async fn cut(&self, line: &Name) -> Result<()> {
        let Some(number) = line.client else { return Ok(()) };
        let live = self.foreground.live().await?;
        let ask = async |what| {
            let command = connect::client(what, number);
            self.foreground.ask(&live, &command).await
        };
        let killed = match ask("LIST").await {
            Ok(listed) if connect::is_called(&listed, &line.text) => ask("KILL").await,
            other => other,
        };
        match killed {
            Err(Fault { error, cure }) if cure != Cure::Nothing => Err(error),
            // It was gone already, or it is not for this user to see or to end: then time undoes what comes late.
            _ => Ok(()),
        }
    }

    fn address(&self) -> Option<SocketAddr> {
        // JavaScript cannot be asked to encrypt.
        let is_plain = self.peer.server.options.tls == Tls::Off;
        self.foreground.address().filter(|_| is_plain)
    }

    async fn close(&self) {
        self.foreground.close();
        self.renewal.close();
    }
}
