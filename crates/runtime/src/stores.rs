//! The list of stores. No other code names a store outside its crate.

use ipc_mutex_backend::url::{self, Parsed, Scheme, Schemes, Server};
use ipc_mutex_backend::{Backend, Capabilities, Context, Descriptor, catch_panic};
use ipc_mutex_core::error::Result;
use std::rc::Rc;
use std::sync::LazyLock;

static STORES: &[&Descriptor] = &[
    &ipc_mutex_redis::STORE,
    &ipc_mutex_postgres::STORE,
    &ipc_mutex_postgres::table::STORE,
    &ipc_mutex_consul::STORE,
    &ipc_mutex_etcd::STORE,
    &ipc_mutex_mysql::STORE,
    &ipc_mutex_mongodb::STORE,
    &ipc_mutex_kubernetes::STORE,
];

/// The schemes of all stores.
pub fn schemes() -> Schemes {
    static SCHEMES: LazyLock<Vec<&Scheme>> = LazyLock::new(|| STORES.iter().map(|store| store.scheme).collect());
    Schemes(SCHEMES.as_slice())
}

/// [`url::parse`] with the schemes of all stores.
pub fn parse(text: &str) -> Result<Parsed> {
    url::parse(schemes(), text)
}

/// What `server` can do, with the options of its URL.
pub fn capabilities(server: &Server) -> Capabilities {
    (store_of(server).capabilities)(server)
}

/// Connects to `server` and makes sure that it is what its URL says. Bounded by the caller.
///
/// # Errors
/// `Connect`, `Auth`, `Tls` or `Server`, naming host and port.
pub async fn connect(server: &Server, context: Context) -> Result<Rc<dyn Backend>> {
    catch_panic((store_of(server).connect)(server, context)).await
}

fn store_of(server: &Server) -> &'static Descriptor {
    let found = STORES.iter().find(|store| store.scheme == server.scheme);
    found.expect("every scheme comes from the list of stores")
}
