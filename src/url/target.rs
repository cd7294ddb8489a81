//! What a URL names: a coordinator, and a lock there.

use crate::options::{Credentials, RemoteOptions};
use std::path::PathBuf;

/// What coordinates, and where.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "made once per mutex and taken apart at once")]
pub enum Target {
    /// One process with its worker threads.
    Spm { id: String },
    /// A cluster's primary and its workers.
    Mpm { id: String },
    /// The processes of one machine that use the same folder; by default that of the user.
    Lpm { id: String, dir: Option<PathBuf> },
    /// Any process on any machine.
    Remote(Remote),
}

/// Which server an `rpm` URL names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Scheme {
    Redis,
    Pgsql,
    Consul,
    Etcd,
}

impl Scheme {
    pub const ALL: [Scheme; 4] = [Scheme::Redis, Scheme::Pgsql, Scheme::Consul, Scheme::Etcd];

    /// How URLs of this server begin, without the colon.
    pub const fn prefix(self) -> &'static str {
        match self {
            Scheme::Redis => "rpm+redis",
            Scheme::Pgsql => "rpm+pgsql",
            Scheme::Consul => "rpm+consul",
            Scheme::Etcd => "rpm+etcd",
        }
    }

    /// The server whose URLs begin with `prefix`.
    pub(super) fn of(prefix: &str) -> Option<Self> {
        if prefix == super::sentinel::PREFIX {
            return Some(Self::Redis);
        }
        Self::ALL.into_iter().find(|scheme| scheme.prefix() == prefix)
    }

    /// The port when the URL names none.
    pub const fn default_port(self) -> u16 {
        match self {
            Scheme::Redis => 6379,
            Scheme::Pgsql => 5432,
            Scheme::Consul => 8500,
            Scheme::Etcd => 2379,
        }
    }
}

/// One address of a server. `host` is as written, without the brackets of an IPv6 address. Where it begins with a slash, it is a Unix socket:
/// its folder for PostgreSQL, whose sockets are named by the port; the socket itself, with port 0, for Redis and Consul.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Address {
    pub host: String,
    pub port: u16,
}

/// A lock on a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remote {
    pub server: Server,
    /// The lock's name: the path segment as the WHATWG URL parser gives it, not
    /// percent-decoded. Printable ASCII without spaces. For PostgreSQL it may begin with a key, see [`super::PAIR`].
    pub id: String,
}

/// A server and how to reach it. Equal servers share one client.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Server {
    pub scheme: Scheme,
    /// At least one; for Consul, exactly one.
    pub addresses: Vec<Address>,
    pub credentials: Credentials,
    /// PostgreSQL only; `template1` when the URL names none.
    pub database: Option<String>,
    pub options: RemoteOptions,
}

impl std::fmt::Display for Address {
    /// `host:port`, an IPv6 address in brackets.
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.port == 0 {
            out.write_str(&self.host)
        } else if self.host.contains(':') {
            write!(out, "[{}]:{}", self.host, self.port)
        } else {
            write!(out, "{}:{}", self.host, self.port)
        }
    }
}

impl Scheme {
    /// The server's name in messages.
    pub const fn name(self) -> &'static str {
        match self {
            Scheme::Redis => "Redis",
            Scheme::Pgsql => "PostgreSQL",
            Scheme::Consul => "Consul",
            Scheme::Etcd => "etcd",
        }
    }
}

impl std::fmt::Display for Server {
    /// What kind of server it is and where, as in "Redis at db.example:6379"; never a secret.
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{} at ", self.scheme.name())?;
        for (index, address) in self.addresses.iter().enumerate() {
            if index > 0 {
                out.write_str(",")?;
            }
            write!(out, "{address}")?;
        }
        Ok(())
    }
}
