//! Caches the credentials for the API server, and refreshes them in the background. Requests use the old credentials until the new ones have arrived,
//! so the renewal of a lock waits for a file or an exec plugin only if the server has refused the old credentials.

use crate::config::{Config, Login};
use ipc_mutex_backend::SingleFlight;
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::time::Moment;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use tokio::task::spawn_blocking;

pub struct Logins {
    config: Arc<Config>,
    current: RefCell<Rc<Login>>,
    /// When the last fetch ended, even if it failed.
    fetched_at: Cell<Moment>,
    next: SingleFlight<Result<Rc<Login>>>,
}

impl Logins {
    pub async fn new(config: Arc<Config>) -> Result<Rc<Self>> {
        Ok(Rc::new(Self {
            current: RefCell::new(fetch(config.clone()).await?),
            config,
            fetched_at: Cell::new(clock::now()),
            next: SingleFlight::default(),
        }))
    }

    pub fn current(self: &Rc<Self>) -> Rc<Login> {
        let login = self.current.borrow().clone();
        if clock::now().since(self.fetched_at.get()) >= login.refresh_after {
            drop(self.next.join(self.clone().refresh()));
        }
        login
    }

    /// Returns credentials that are newer than those that the server has `refused`. Fetches them, unless another request has done so already.
    pub async fn after(self: &Rc<Self>, refused: &Rc<Login>) -> Result<Rc<Login>> {
        let login = self.current.borrow().clone();
        match Rc::ptr_eq(&login, refused) {
            true => self.next.join(self.clone().refresh()).await,
            false => Ok(login),
        }
    }

    async fn refresh(self: Rc<Self>) -> Result<Rc<Login>> {
        let fetched = fetch(self.config.clone()).await;
        self.fetched_at.set(clock::now());
        fetched.inspect(|login| *self.current.borrow_mut() = login.clone())
    }
}

async fn fetch(config: Arc<Config>) -> Result<Rc<Login>> {
    let given = config
        .server
        .credentials
        .current(config.server.options.connect_timeout)
        .await?;
    let mut login = off_thread(move || config.login()).await?;
    login.token = given.password.or(login.token);
    Ok(Rc::new(login))
}

/// Runs `work` on a thread for blocking calls. Reading a file or running a plugin may hang, and the calling thread must stay free to renew the locks.
pub async fn off_thread<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    let outcome = spawn_blocking(work).await;
    outcome.map_err(|_| Error::new(Kind::Connect, "the configuration of Kubernetes could not be read"))?
}
