//! The options that only MongoDB has.

use ipc_mutex_backend::options::{RemoteOptions, StoreOptions};
use ipc_mutex_backend::url::Server;
use std::net::SocketAddr;

/// The `authSource` of users who log in with a certificate.
pub const EXTERNAL: &str = "$external";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Mechanism {
    ScramSha256,
    ScramSha1,
    X509,
}

impl Mechanism {
    pub const ALL: [Self; 3] = [Self::ScramSha256, Self::ScramSha1, Self::X509];

    pub const fn name(self) -> &'static str {
        match self {
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::ScramSha1 => "SCRAM-SHA-1",
            Self::X509 => "MONGODB-X509",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Options {
    pub auth_source: Option<String>,
    /// The parameter `authMechanism`. With `None`, the client uses SCRAM-SHA-256 if the server offers that for the user, and otherwise SCRAM-SHA-1.
    pub mechanism: Option<Mechanism>,
    pub replica_set: Option<String>,
    /// The parameter `directConnection`: the client contacts only the URL's host, and not the other members of that host's replica set.
    pub is_direct: bool,
    /// Whether the URL's host is a name whose SRV records list the servers.
    pub is_srv: bool,
    pub srv_service: Option<String>,
    /// The DNS servers that Node.js was using when the mutex opened. Empty unless `is_srv` is set.
    pub name_servers: Vec<SocketAddr>,
}

impl StoreOptions for Options {
    const DEFAULT: &'static Self = &Self {
        auth_source: None,
        mechanism: None,
        replica_set: None,
        is_direct: false,
        is_srv: false,
        srv_service: None,
        name_servers: Vec::new(),
    };
}

impl Options {
    pub fn of(options: &RemoteOptions) -> &Self {
        options.own.get()
    }
}

/// The database that stores the locks: the one in the URL's path, or else `test`, as in MongoDB's own drivers.
pub fn database(server: &Server) -> &str {
    database_in_path(server).unwrap_or("test")
}

/// The database in which the user is defined, and against which the client authenticates. `from_dns` is the `authSource` of a TXT record.
pub fn auth_source<'a>(server: &'a Server, from_dns: Option<&'a str>) -> &'a str {
    let own = Options::of(&server.options);
    if own.mechanism == Some(Mechanism::X509) {
        return EXTERNAL;
    }
    let named = own.auth_source.as_deref().or(from_dns);
    named.or(database_in_path(server)).unwrap_or("admin")
}

fn database_in_path(server: &Server) -> Option<&str> {
    server.database.as_deref().filter(|name| !name.is_empty())
}
