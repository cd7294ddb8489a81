//! The HTTP client: how it finds the server's addresses, and what it does before the first request.

use crate::backend::net::dial::Host;
use crate::backend::net::tls;
use crate::error::{Error, Kind, Result};
use crate::options::Tls;
use crate::url::{Address, Server};
use parking_lot::Mutex;
use reqwest::Client;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tower::BoxError;
use tower::util::MapFutureLayer;

/// Failures within this time count as one: where all addresses fail, each request would make a new connection.
const TOGETHER: Duration = Duration::from_secs(1);

/// The addresses of the server's name, the one that answered last before the others. After a failure, the next one begins.
pub struct Addresses {
    host: Arc<Host>,
    in_use: Mutex<Option<IpAddr>>,
    /// When one was last given up.
    turned: Mutex<Option<Instant>>,
}

impl Addresses {
    pub fn new(address: &Address) -> Arc<Self> {
        Arc::new(Self {
            host: Host::of(&address.host, address.port),
            in_use: Mutex::default(),
            turned: Mutex::default(),
        })
    }

    pub fn prefer(&self, address: Option<IpAddr>) {
        if address.is_some() {
            *self.in_use.lock() = address;
        }
    }

    /// A request has failed that was `sent` to `address`, or else to the one in use at that time. `false` if that is no news.
    pub fn go_on(&self, address: Option<IpAddr>, sent: Instant) -> bool {
        let (mut in_use, mut turned) = (self.in_use.lock(), self.turned.lock());
        let is_since = turned.is_none_or(|at| at <= sent);
        if let Some(failed) = address.or(in_use.filter(|_| is_since)) {
            self.host.blame(failed);
            in_use.take_if(|address| *address == failed);
        }
        let is_news = is_since && turned.is_none_or(|at| at.elapsed() >= TOGETHER);
        if is_news {
            *turned = Some(Instant::now());
        }
        is_news
    }
}

/// A client, and where its connections lead as far as is known: a failure without an answer does not say so.
#[derive(Clone)]
pub struct Connections {
    pub client: Client,
    at: At,
}

impl Connections {
    pub fn at(&self) -> Option<IpAddr> {
        *self.at.lock()
    }

    pub fn answered(&self, from: Option<IpAddr>) {
        *self.at.lock() = from;
    }
}

type At = Arc<Mutex<Option<IpAddr>>>;

struct Resolver(Arc<Addresses>, At);

impl Resolve for Resolver {
    fn resolve(&self, _: Name) -> Resolving {
        let (addresses, at) = (self.0.clone(), self.1.clone());
        Box::pin(async move {
            let mut found = addresses.host.resolve().await?;
            let mut first = (*addresses.in_use.lock()).filter(|first| found.iter().any(|each| each.ip() == *first));
            // The client would give a dead address more time than a renewal has, and not tell which one is silent.
            if first.is_none() && found.len() > 1 {
                first = Some(addresses.host.reach(&found).await?.peer_addr()?.ip());
                addresses.prefer(first);
            }
            *at.lock() = first;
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
    files: Option<Arc<tls::ReloadingConfig>>,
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
) -> Result<Connections> {
    let at = At::default();
    let files = tls::ReloadingConfig::new(&server.options);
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
        .dns_resolver(Arc::new(Resolver(addresses.clone(), at.clone())))
        .connect_timeout(limit)
        .pool_max_idle_per_host(keep)
        .pool_idle_timeout(idle)
        .tcp_nodelay(true)
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .build()
        .map(|client| Connections { client, at })
        .map_err(|error| Error::new(Kind::Connect, "the HTTP client cannot be set up").because(error))
}
