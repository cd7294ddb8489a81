//! What JavaScript asks of the runtime, and what it is told.

use super::adoption::{Adoption, Presence};
pub use super::call::{Call, EnvId, MutexId};
use ipc_mutex_backend::storage::Operation;
use ipc_mutex_backend::survey::Survey;
use ipc_mutex_backend::url::Remote;
use ipc_mutex_backend::{Attempt, MaxHold, Owner, Snapshot, Snapshots, Warning};
use ipc_mutex_core::error::Error;
use ipc_mutex_core::lease::Lease;
use ipc_mutex_core::mark::Listed;
use ipc_mutex_core::mode::Mode;
use ipc_mutex_core::reservation::Answer;
use ipc_mutex_core::time::Moment;
use std::sync::{Arc, mpsc};
use std::time::Duration;

/// One lock of the server at which a mutex is open.
#[derive(Debug)]
pub struct Wanted {
    pub mutex: MutexId,
    /// `None` for the mutex's own.
    pub id: Option<Arc<str>>,
}

impl From<MutexId> for Wanted {
    fn from(mutex: MutexId) -> Self {
        Self { mutex, id: None }
    }
}

/// How a lock is wanted.
#[derive(Debug, Clone)]
pub struct Ask {
    pub mode: Mode,
    pub attempt: Attempt,
    pub fenced: bool,
    pub defers_token: bool,
    pub is_job: bool,
    pub max_hold: Option<MaxHold>,
    /// Replaces the label of the mutex.
    pub label: Option<Arc<str>>,
}

#[cfg(test)]
impl Ask {
    /// Without a token or a limit.
    pub fn plain(mode: Mode, attempt: Attempt) -> Self {
        Self {
            mode,
            attempt,
            fenced: false,
            defers_token: false,
            is_job: false,
            max_hold: None,
            label: None,
        }
    }
}

/// Which waiters a query lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Waiters {
    All,
    /// Those at the server, and the first of those that still wait inside this process.
    FirstInside,
    /// The caller needs only one of the holders.
    None,
}

/// What JavaScript asks for. Each is answered by exactly one [`Notice`] to its `call`, except where stated.
#[derive(Debug)]
pub enum Command {
    /// Connects, or makes sure that the server still answers.
    Open {
        mutex: MutexId,
        call: Call,
        remote: Box<Remote>,
        label: Option<String>,
        /// 0 for the main thread.
        thread: u32,
    },
    /// Asks for the lock. Answered by `Granted`, `Busy` or `Failed`; after `Granted` a `Lost` may follow.
    Request {
        lock: Wanted,
        call: Call,
        ask: Ask,
        /// Keeps others of the same lock out of the express lane.
        presence: Option<Presence>,
    },
    /// Commands that take effect before any task runs, so that they can share a message to the server. No answer of its own.
    Several(Vec<Command>),
    /// Takes a request over from the express lane, as it is; what is said of `Request` goes on for it. No answer of its own.
    Adopt(Box<Adoption>),
    /// The lane of the mutex's server needs the keeper sooner than planned. No answer.
    Look { mutex: MutexId },
    /// What the owner holds was stolen; it has been adopted by now, if it was in the lane. No answer but `Lost`.
    Stolen(Owner),
    /// Withdraws `request`, giving back what it may have been granted. `request` hears no more; `call` hears `Done` when the
    /// server has no trace of it, at the latest after a second; `Failed` instead, with the reason, if it had to wait because the
    /// server was away, and `HeldHere` if it waited behind a hold of this process.
    Cancel { request: Call, call: Call },
    /// `call` hears `Done` once `request` has heard its first answer, has or had to wait, or has asked for a quarter of `connect_timeout`.
    Answered { request: Call, call: Call },
    /// Frees what `request` holds; it hears `Done` or `Failed`. The hold has ended in time if it lasted when JavaScript `called`.
    Release { request: Call, called: Moment },
    /// The hold of `request` ends `length` from now, or never. `call` hears `Done` once the server's expiry suits that, or `Failed`.
    Limit {
        request: Call,
        length: Option<Duration>,
        call: Option<Call>,
    },
    /// Who holds and who waits: `Snapshot` or `Failed`.
    Query { lock: Wanted, call: Call, waiters: Waiters },
    /// The same for all locks of the mutex's server: `Snapshots` or `Failed`.
    List {
        mutex: MutexId,
        call: Call,
        /// Locks to look at besides those that the server or the process knows of.
        ids: Vec<Arc<str>>,
        /// See [`ipc_mutex_backend::Backend::list`].
        prefixes: Vec<String>,
    },
    /// An operation on marks or records. `marks::perform` has the answer to each; all may hear `Failed` instead.
    Storage {
        lock: Wanted,
        call: Call,
        operation: Operation,
    },
    /// As [`Operation::MakeRoom`], unless an open mutex of that server has `NoteOnce`: `Mark` of 1 if a connection was closed and else of 0, or `Failed`.
    MakeRoomForQuery { mutex: MutexId, call: Call },
    /// The mutex's manager calls `once()`.
    NoteOnce { mutex: MutexId },
    /// The mutex's event loop has turned. Its holds are lost unless the next heartbeat comes within `limit`. No answer.
    Heartbeat { mutex: MutexId, limit: Duration },
    /// Withdraws and frees everything of the mutex; its requests hear no more. `Done` comes within `connect_timeout` and a
    /// second. The last mutex of a server ends the connections.
    Close { mutex: MutexId, call: Call },
    /// An environment ended: everything of it is withdrawn and freed. No answer.
    EnvGone { env: EnvId },
    /// The process ends, and these environments with it. `done` hears as for `Shutdown`.
    Exit {
        environments: Vec<EnvId>,
        done: mpsc::Sender<()>,
    },
    /// `done` hears when all that is being closed has been.
    Shutdown { done: mpsc::Sender<()> },
}

/// What JavaScript is told.
#[derive(Debug)]
pub enum Notice {
    Granted {
        token: Option<u64>,
        /// How long the holder may believe in its hold, kept up to date by renewal.
        lease: Lease,
    },
    /// The lease of a hold was cut short. No answer to a call.
    Shortened(Lease),
    /// A grace period withholds the answers for the request's lock for so long. The answer follows.
    Withheld(Duration),
    Busy,
    Done,
    HeldHere,
    Snapshot(Snapshot),
    Snapshots(Arc<Snapshots>),
    /// The previous mark.
    Mark(u64),
    /// The answer to `Operation::Owns`, or whether `Command::MakeRoomForQuery` has closed a connection.
    Flag(bool),
    Marks(Vec<Listed>),
    Survey(Box<Survey>),
    Receipt(String),
    Reservations(Box<Answer>),
    Failed(Error),
    Lost(Error),
    /// The connection to the server is gone; `call.cookie` is the mutex.
    Disconnected,
    /// The server is back after a cut connection; `call.cookie` is the mutex.
    Reconnected,
    /// The runtime has given up a connection of the express lane; `call.cookie` is its line.
    LineGivenUp,
    /// For the environment of `call`, not for one of its calls.
    Warning(Warning),
}

/// Where notices go. Called on the runtime's thread; must not block, and may spawn a local task.
pub trait Sink: Send + Sync + 'static {
    fn notify(&self, call: Call, notice: Notice);
}
