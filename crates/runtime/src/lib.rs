//! What all remote backends share: the queues inside the process, retries, renewal, the lease rule, cancellation, shutdown.
//!
//! Everything here runs on one thread of its own with a current-thread tokio runtime, started when the first remote mutex
//! opens. JavaScript that computes without yielding therefore never delays a renewal. Calls come in over one channel
//! as [`Command`]s, in the order in which JavaScript made them; answers leave through the [`Sink`].
//!
//! A call wakes two threads: this one, then JavaScript's. Spinning before sleeping would help only a tight loop, and waste a processor in a
//! real program.
//!
//! Imports go down this list:
//!
//! - `registry` receives the commands; `connect` opens and closes servers.
//! - `renew` keeps holds alive; `limits` moves their ends; `stall` ends those of a blocked thread; `query` shows them; `marks` serves `once()` and reservations.
//! - `lifecycle` moves requests from state to state, on the answers that `acquire` and `release` get.
//! - `server` has the state of one server: its `health`, a `lock_queue` for each lock, and each `request`. `owners` names the requests.
//! - `express` sends `commands`, of which one carries an `adoption`.

mod acquire;
mod adoption;
mod aside;
mod call;
mod cleanups;
mod commands;
mod connect;
pub mod express;
mod gather;
mod health;
mod lifecycle;
mod limits;
mod lists;
mod lock_queue;
mod marks;
mod owners;
mod query;
mod registry;
mod release;
mod renew;
mod request;
mod server;
mod stall;
pub mod stores;
#[cfg(test)]
mod tests;

pub use commands::{Ask, Call, Command, EnvId, MutexId, Notice, Sink, Waiters, Wanted};
use ipc_mutex_backend::net::tls;
pub use ipc_mutex_backend::net::tls::system::complete as complete_roots;
use ipc_mutex_backend::options::Tls;
use ipc_mutex_backend::url::Server;
pub use ipc_mutex_backend::{Attempt, Info, MaxHold, Snapshot, Snapshots, Warning, random_word};
/// What the words of a call and its answer mean; whoever makes calls need not know the backends for that.
pub use ipc_mutex_backend::{storage, survey};

use express::Express;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;

/// How many threads look up names and read certificates, at most. They stay.
const MOST_ASIDE: usize = 32;

/// The way from any thread of the process to the runtime's thread.
pub struct Runtime {
    commands: mpsc::UnboundedSender<Command>,
    /// Where calls go that may not need this thread at all.
    pub express: Arc<Express>,
    next_mutex: AtomicU32,
}

impl Runtime {
    /// Starts the thread. `host` is what other processes see as this machine's name; answers go to
    /// `sink`, from the runtime's thread.
    ///
    /// # Errors
    /// The operating system refuses a thread or an event queue.
    pub fn start(host: String, sink: Arc<dyn Sink>) -> std::io::Result<Self> {
        let (commands, inbox) = mpsc::unbounded_channel();
        let express = Arc::new(Express::new(commands.clone()));
        // Weak, so that the thread ends with the last sender of commands.
        let lane = Arc::downgrade(&express);
        let tokio = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .thread_name("ipc-mutex aside")
            .max_blocking_threads(MOST_ASIDE)
            .thread_keep_alive(Duration::from_secs(u32::MAX.into()))
            .build()?;
        aside::start(&tokio)?;
        std::thread::Builder::new().name("ipc-mutex".into()).spawn(move || {
            let tasks = tokio::task::LocalSet::new();
            tokio.block_on(tasks.run_until(registry::run(inbox, host, sink, lane)));
        })?;
        Ok(Self {
            commands,
            express,
            next_mutex: AtomicU32::new(1),
        })
    }

    /// A name for a mutex object that is about to be opened.
    pub fn new_mutex(&self) -> MutexId {
        MutexId(self.next_mutex.fetch_add(1, Ordering::Relaxed))
    }

    /// Hands a command over without waiting. Commands take effect in the order of these calls.
    pub fn send(&self, command: Command) {
        gather::send(&self.commands, command);
    }

    /// Begins or ends a time in which this thread's commands are [gathered](gather).
    pub fn gather(&self, is_on: bool) {
        match is_on {
            true => gather::begin(),
            false => gather::end(&self.commands),
        }
    }

    /// Gives back what these environments hold, and waits at most `limit` for that and for all that was being closed. For the moment
    /// before the process exits. Returns whether all was given back in time.
    pub fn shut_down(&self, environments: &[EnvId], limit: Duration) -> bool {
        let (done, finished) = std::sync::mpsc::channel();
        // The runtime's thread ends their lanes. That wakes tasks, at which tokio panics in a handler of atexit(3): the thread's data is gone by then.
        let environments = environments.to_vec();
        self.send(Command::Exit { environments, done });
        finished.recv_timeout(limit).is_ok()
    }
}

/// Reads what the connections to `server` need of the environment. For JavaScript threads: the runtime's own must not, see [`tls::system`].
pub fn read_environment(server: &Server) {
    if server.options.tls != Tls::Off {
        tls::system::places();
    }
}
