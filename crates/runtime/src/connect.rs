//! The servers of the process: each is connected once for all its mutexes, and closed with the last one.

use super::renew;
use super::server::{Process, RemoteServer, no_answer};
use crate::stores;
use ipc_mutex_backend::url::Server;
use ipc_mutex_backend::{Context, Identity};
use ipc_mutex_core::error::Result;
use std::borrow::Cow;
use std::cell::{OnceCell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use tokio::sync::{SetOnce, mpsc};
use tokio::task::spawn_local;
use tokio::time::timeout;

/// One attempt to connect. All mutexes that open at the same time share it, and its failure.
#[derive(Default)]
struct Connection {
    outcome: OnceCell<Result<Rc<RemoteServer>>>,
    done: SetOnce<()>,
}

#[derive(Default)]
pub struct Servers(RefCell<HashMap<Server, Rc<Connection>>>);

/// The key of `url` in [`Servers`]. With PostgreSQL's advisory locks, the runs of jobs are kept in the table of locks, by a client with `only_records`.
/// The key ignores that option, so those runs share one client with the locks in the same table.
/// It also ignores whether the URL names its kind of lock, which matters only while a mutex opens.
fn key(url: &Server) -> Cow<'_, Server> {
    let mut key = Cow::Borrowed(url);
    if url.options.only_records || url.options.is_default_kind {
        let options = &mut key.to_mut().options;
        (options.only_records, options.is_default_kind) = (false, false);
    }
    key
}

impl Servers {
    pub fn connected(&self) -> Vec<Rc<RemoteServer>> {
        self.0
            .borrow()
            .values()
            .filter_map(|each| each.outcome.get()?.clone().ok())
            .collect()
    }

    /// The server at `url`, connected and not closed.
    pub async fn get(self: &Rc<Self>, url: &Server, process: &Rc<Process>) -> Result<Rc<RemoteServer>> {
        loop {
            let known = self.0.borrow().get(&*key(url)).cloned();
            let connection = known.unwrap_or_else(|| {
                let connection = Rc::new(Connection::default());
                self.0.borrow_mut().insert(key(url).into_owned(), connection.clone());
                // In a task of its own, so that the future of each `open()` needs no room for connecting.
                spawn_local(self.clone().connect(url.clone(), process.clone(), connection.clone()));
                connection
            });
            connection.done.wait().await;
            if let Some(server) = connection.outcome.get().cloned().transpose()?
                && !server.health.is_closed()
            {
                if !url.options.only_records {
                    server.backend.expect_locks();
                }
                return Ok(server);
            }
        }
    }

    async fn connect(self: Rc<Self>, url: Server, process: Rc<Process>, connection: Rc<Connection>) {
        let (events, received) = mpsc::unbounded_channel();
        let identity = Arc::new(Identity::of_this_process(process.host.clone()));
        let context = Context {
            identity: identity.clone(),
            events,
        };
        let limit = url.options.connect_timeout + stores::capabilities(&url).login_time;
        let connected = timeout(limit, stores::connect(&url, context)).await;
        let outcome = connected.unwrap_or_else(|_| Err(no_answer(&url))).map(|backend| {
            let server = Rc::new(RemoteServer::new(key(&url).into_owned(), backend, identity, process));
            spawn_local(renew::run(server.clone(), received));
            server
        });
        if outcome.is_err() {
            // The next `open()` tries anew.
            self.0.borrow_mut().remove(&*key(&url));
        }
        connection.outcome.get_or_init(|| outcome);
        let _ = connection.done.set(());
    }

    /// Ends the session and the connections of a server without an open mutex. A mutex that opens meanwhile connects anew.
    pub async fn close_if_unused(&self, server: &RemoteServer) {
        if server.is_unused() && server.health.close() {
            self.0.borrow_mut().remove(&server.url);
            server.wake_renewer.notify_one();
            let _ = timeout(server.timeout(), server.backend.close()).await;
        }
    }
}
