//! The HTTP client: how it finds the server's addresses, and what it does before the first request.

use crate::backend::dial::resolve;
use crate::backend::tls;
use crate::error::{Error, Kind, Result};
use crate::options::{RemoteOptions, Tls};
use crate::url::Server;
use reqwest::Client;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// The addresses of the server's name, the one that answered last before the others: where one of them swallows what it is sent, only
/// the first connection pays for finding out. After a silence, the next one begins.
#[derive(Debug, Default)]
pub struct Addresses(parking_lot::Mutex<(Option<IpAddr>, usize)>);

impl Addresses {
    pub fn prefer(&self, address: Option<IpAddr>) {
        if address.is_some() {
            self.0.lock().0 = address;
        }
    }

    /// Whichever is in use does not answer.
    pub fn go_on(&self) {
        let mut order = self.0.lock();
        *order = (None, order.1.wrapping_add(1));
    }
}

struct Resolver(Arc<Addresses>);

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let (preferred, turn) = *self.0.0.lock();
        Box::pin(async move {
            let mut found = resolve(name.as_str(), 0, turn).await?;
            found.sort_by_key(|address| Some(address.ip()) != preferred);
            Ok(Box::new(found.into_iter()) as Addrs)
        })
    }
}

/// The Unix socket of the server, if it is reached by one.
pub fn socket(server: &Server) -> Option<&str> {
    let address = &server.addresses[0];
    (address.port == 0).then_some(address.host.as_str())
}

/// `limit` is for connecting; each of several addresses has its share of it.
pub fn client(
    server: &Server,
    addresses: &Arc<Addresses>,
    keep: usize,
    idle: Option<Duration>,
    limit: Duration,
) -> Result<Client> {
    // Without TLS nobody asks for the configuration, and no root certificate needs to be there.
    let config = match server.options.tls {
        Tls::Off => tls::lasting_config(&RemoteOptions {
            tls: Tls::Insecure,
            ..RemoteOptions::default()
        })?,
        _ => tls::lasting_config(&server.options)?,
    };
    let builder = Client::builder();
    #[cfg(unix)]
    let builder = match socket(server) {
        Some(path) => builder.unix_socket(path.to_owned()),
        None => builder,
    };
    builder
        .tls_backend_preconfigured(config)
        .dns_resolver(Arc::new(Resolver(addresses.clone())))
        .connect_timeout(limit)
        .pool_max_idle_per_host(keep)
        .pool_idle_timeout(idle)
        .tcp_nodelay(true)
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .build()
        .map_err(|error| Error::new(Kind::Connect, "the HTTP client cannot be set up").because(error))
}
