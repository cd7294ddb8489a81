//! As whom, where and how to connect, resolved once per server.

use super::abandoned::Attempts;
use super::budget::Budget;
use super::notifications::Notifications;
use super::password_file::{self, Lookup};
use crate::options::{ChannelBinding, Options};
use ipc_mutex_backend::Context;
use ipc_mutex_backend::net::endpoints::Endpoints;
use ipc_mutex_backend::net::tls;
use ipc_mutex_backend::options::{Credentials, RemoteOptions, Tls};
use ipc_mutex_backend::secret::Secret;
use ipc_mutex_backend::shortage::is_shortage;
use ipc_mutex_backend::url::{Address, Server};
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::lease::LeaseConfig;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::time::Duration;
use tokio_postgres::Config;
use tokio_postgres::config::{self, SslMode};
use tokio_postgres_rustls::MakeRustlsConnect;

/// How long it may take from one heartbeat to the next.
const LONGEST_BEAT: Duration = Duration::from_secs(5);

/// Everything that the connections to one server have in common.
pub struct Login {
    pub endpoints: Endpoints,
    pub has_several_hosts: bool,
    pub options: RemoteOptions,
    pub terms: LeaseConfig,
    pub context: Context,
    /// For the driver: all but user and password.
    pub config: Config,
    /// Whether a connection pooler stands between us and the server: found out with the main session.
    pub is_pooled: Cell<bool>,
    pub attempts: Attempts,
    pub budget: Budget,
    /// Whether the server has ever let us in: what was once fit for locks will be so again.
    pub was_in: Cell<bool>,
    pub notifications: Notifications,
    /// Whether a statement has ever found itself in a session that was not its own.
    pub is_shared: Cell<bool>,
    pub credentials: Credentials,
    /// What the password file said for the latest connection to each host.
    lookups: RefCell<HashMap<Address, Lookup>>,
}

impl Login {
    /// `name` is what the sessions are called.
    pub fn new(server: &Server, context: Context, name: Option<String>) -> Self {
        let mut config = Config::new();
        if let Some(name) = name {
            config.application_name(name);
        }
        config
            .dbname(server.database.as_deref().unwrap_or("template1"))
            .channel_binding(match Options::of(&server.options).channel_binding {
                ChannelBinding::Disable => config::ChannelBinding::Disable,
                ChannelBinding::Prefer => config::ChannelBinding::Prefer,
                ChannelBinding::Require => config::ChannelBinding::Require,
            })
            .ssl_mode(match server.options.tls {
                Tls::Off => SslMode::Disable,
                Tls::Prefer => SslMode::Prefer,
                Tls::Verify | Tls::Chain | Tls::Insecure => SslMode::Require,
            });
        let ttl = server.options.ttl;
        // Thieves are seen with the heartbeats as well.
        let renew_every = LONGEST_BEAT.min(ttl / 3);
        Self {
            endpoints: Endpoints::new(&server.addresses),
            has_several_hosts: server.addresses.len() > 1,
            options: server.options.clone(),
            terms: LeaseConfig { ttl, renew_every },
            context,
            config,
            is_pooled: Cell::new(false),
            attempts: Attempts::default(),
            budget: Budget::new(Options::of(&server.options).connection_limit()),
            was_in: Cell::new(false),
            notifications: Notifications::default(),
            is_shared: Cell::new(false),
            credentials: server.credentials.clone(),
            lookups: RefCell::default(),
        }
    }

    /// The driver's configuration for a connection that is made now: user and password may come from a function of the program, and
    /// the password file may have changed.
    pub async fn current(&self, address: &Address) -> Result<Config> {
        let mut config = self.config.clone();
        let given = self.credentials.current(self.options.connect_timeout).await?;
        if let Some(user) = given.user {
            config.user(user);
        }
        if let Some(password) = given.password {
            config.password(password.reveal());
        }
        if config.get_user().is_none() {
            config.user(own_name().await?);
        }
        if config.get_password().is_none()
            && let Some(lookup) = self.look_up(address, &config).await.transpose()?
        {
            if let Some(password) = &lookup.password {
                config.password(password);
            }
            self.lookups.borrow_mut().insert(address.clone(), lookup);
        }
        Ok(config)
    }

    async fn look_up(&self, address: &Address, config: &Config) -> Option<Result<Lookup>> {
        let path = Options::of(&self.options).password_file.clone()?;
        let (database, user) = (config.get_dbname()?.to_owned(), config.get_user()?.to_owned());
        let address = address.clone();
        // A home folder may be on a network that does not answer, and the server may need no password.
        let reading = tokio::task::spawn_blocking(move || password_file::look_up(&path, &address, &database, &user));
        match tokio::time::timeout(self.options.connect_timeout / 2, reading).await {
            Ok(lookup) => lookup.ok(),
            Err(_) => Some(Ok(Lookup::none("the password file could not be read in time"))),
        }
    }

    /// Tells in the cause of a refused login where the password came from, or why there was none.
    pub fn with_password_note(&self, address: &Address, error: Error) -> Error {
        match (self.lookups.borrow().get(address), error.cause.clone()) {
            (Some(Lookup { password, note }), Some(cause))
                if error.kind == Kind::Auth && (password.is_some() || cause.contains("password missing")) =>
            {
                error.because(format!("{cause}; {note}"))
            }
            _ => error,
        }
    }

    /// What encrypts a connection that is made now: the certificate files may have been replaced since the last one.
    pub async fn tls(&self) -> Result<Option<MakeRustlsConnect>> {
        if self.options.tls == Tls::Off {
            return Ok(None);
        }
        let config = tls::client_config(&self.options).await?;
        Ok(Some(MakeRustlsConnect::new(config)))
    }

    /// Foreign text without the password.
    pub fn masked(&self, text: &str) -> String {
        let lookups = self.lookups.borrow();
        let passwords = lookups.values().filter_map(|lookup| lookup.password.as_deref());
        passwords.fold(self.credentials.mask(text), |text, password| {
            let from_file = Credentials {
                user: self.credentials.user.clone(),
                password: Some(Secret::new(String::from_utf8_lossy(password))),
                ..Credentials::default()
            };
            from_file.mask(&text)
        })
    }
}

/// The user of this process. The driver would look it up too, but not tell what is wrong: in a container, the user may have no name.
async fn own_name() -> Result<String> {
    // It may come from a directory server, for which this thread must not wait.
    let found = tokio::task::spawn_blocking(|| {
        // Without a descriptor, glibc would give up on its NSS modules until the process ends.
        match File::open("/").map(drop) {
            Err(error) if is_shortage(&error) => Err(error),
            _ => whoami::username().map_err(io::Error::from),
        }
    });
    match found.await {
        Ok(Ok(name)) => Ok(name),
        Ok(Err(error)) if is_shortage(&error) => {
            Err(Error::new(Kind::Connect, "cannot look up the user of this process for PostgreSQL").because(error))
        }
        _ => Err(Error::new(
            Kind::Auth,
            "no user for PostgreSQL: the user of this process has no name; write one into the URL, or set PGUSER",
        )),
    }
}
