//! How every store reaches its server: addresses, sockets, TLS, HTTP, and the pauses between attempts.

pub mod backoff;
pub mod bounded;
pub mod dial;
pub mod endpoints;
mod hosts_file;
pub mod http;
pub mod pair;
pub mod socket;
pub mod tls;
