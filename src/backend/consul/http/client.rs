//! The HTTP client: how it finds the server's addresses, and what it does before the first request.

use crate::backend::dial::{in_turn, race, resolve};
use crate::backend::tls;
use crate::error::{Error, Kind, Result};
use crate::options::Tls;
use crate::url::Server;
use reqwest::Client;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tower::BoxError;
use tower::util::MapFutureLayer;

/// Failures within this time count as one: where all addresses fail, each request would make a new connection.
const TOGETHER: Duration = Duration::from_secs(1);

/// The addresses of the server's name, the one that answered last before the others: where one of them swallows what it is sent, only
/// the first connection pays for finding out. After a failure, the next one begins.
#[derive(Debug, Default)]
pub struct Addresses(parking_lot::Mutex<Order>);

#[derive(Debug, Default, Clone, Copy)]
struct Order {
    first: Option<IpAddr>,
    last: Option<IpAddr>,
    turn: usize,
    turned: Option<Instant>,
    are_several: bool,
}

impl Addresses {
    pub fn prefer(&self, address: Option<IpAddr>) {
        if address.is_some() {
            self.0.lock().first = address;
        }
    }

    /// This one has `failed`, or else whichever is in use. `false` if that is no news.
    pub fn go_on(&self, failed: Option<IpAddr>) -> bool {
        let mut order = self.0.lock();
        if order.turned.is_some_and(|at| at.elapsed() < TOGETHER) {
            return false;
        }
        order.last = failed.or(order.first).or(order.last);
        (order.first, order.turn, order.turned) = (None, order.turn.wrapping_add(1), Some(Instant::now()));
        true
    }

    pub fn are_several(&self) -> bool {
        self.0.lock().are_several
    }
}

/// With the server's port.
struct Resolver(Arc<Addresses>, u16);

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let (addresses, port) = (self.0.clone(), self.1);
        Box::pin(async move {
            let Order {
                mut first, last, turn, ..
            } = *addresses.0.lock();
            let mut found = resolve(name.as_str(), port).await?;
            addresses.0.lock().are_several = found.len() > 1;
            // After a failure: the client would give a dead address more time than a renewal has.
            if first.is_none() && turn > 0 && found.len() > 1 {
                found = in_turn(found, turn);
                found.sort_by_key(|address| Some(address.ip()) == last);
                first = Some(race(found.clone()).await?.peer_addr()?.ip());
                addresses.prefer(first);
            }
            found.sort_by_key(|address| Some(address.ip()) != first);
            Ok(Box::new(found.into_iter()) as Addrs)
        })
    }
}

/// The Unix socket of the server, if it is reached by one.
pub fn socket(server: &Server) -> Option<&str> {
    let address = &server.addresses[0];
    (address.port == 0).then_some(address.host.as_str())
}

/// Makes a connection with the certificates that are in the files now.
async fn with_files<T>(
    files: Option<Arc<tls::Lasting>>,
    connecting: impl Future<Output = Result<T, BoxError>>,
) -> Result<T, BoxError> {
    if let Some(files) = files {
        files.read().await?;
    }
    connecting.await
}

/// `limit` is for connecting; each of several addresses has its share of it.
pub fn client(
    server: &Server,
    addresses: &Arc<Addresses>,
    keep: usize,
    idle: Option<Duration>,
    limit: Duration,
) -> Result<Client> {
    let files = tls::Lasting::new(&server.options);
    let builder = Client::builder().tls_backend_preconfigured(files.config()?);
    let files = (server.options.tls != Tls::Off).then_some(files);
    #[cfg(unix)]
    let builder = match socket(server) {
        Some(path) => builder.unix_socket(path.to_owned()),
        None => builder,
    };
    builder
        .connector_layer(MapFutureLayer::new(move |connecting| {
            with_files(files.clone(), connecting)
        }))
        .dns_resolver(Arc::new(Resolver(addresses.clone(), server.addresses[0].port)))
        .connect_timeout(limit)
        .pool_max_idle_per_host(keep)
        .pool_idle_timeout(idle)
        .tcp_nodelay(true)
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .build()
        .map_err(|error| Error::new(Kind::Connect, "the HTTP client cannot be set up").because(error))
}
