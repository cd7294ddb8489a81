//! PostgreSQL: advisory locks, and locks in a [`table`]. Imports go from [`mutex`] to [`session`] to [`client`].

mod client;
mod mark;
mod mutex;
pub mod options;
mod scheme;
mod session;
pub mod table;

use self::client::login::Login;
use self::mutex::key::order_key;
use self::mutex::{direct, label, pooled};
use self::options::{HoldLimit, LockKey, Options};
use ipc_mutex_backend::schema::Rights;
use ipc_mutex_backend::url::Server;
use ipc_mutex_backend::{Backend, Capabilities, Context, Descriptor};
use ipc_mutex_core::error::Result;
use std::rc::Rc;

pub static STORE: Descriptor = Descriptor {
    scheme: &scheme::SCHEME,
    capabilities,
    connect: |server, context| Box::pin(connect(server, context)),
};

fn capabilities(server: &Server) -> Capabilities {
    let options = Options::of(&server.options);
    Capabilities {
        order_key: Some(|server, id| order_key(id, Options::of(&server.options).lock_key)),
        has_two_keys: options.lock_key == LockKey::Both,
        max_holds: options.hold_limit().map(HoldLimit::count),
        schema: Some(|server| mark::schema(&server.options, &server.credentials, Rights::Write)),
        other_urls: Some(scheme::other_urls::of_advisory),
        ..Capabilities::default()
    }
}

/// Connects to the server, and makes sure that it is a PostgreSQL that can keep locks for us.
///
/// # Errors
/// `Connect`, `Auth`, `Tls`, or `Server`: something else answers there, the database does not exist, the server is a
/// read-only replica, or a connection pooler shares sessions between clients although the URL does not say so.
pub async fn connect(server: &Server, context: Context) -> Result<Rc<dyn Backend>> {
    let options = Options::of(&server.options);
    let name = (options.application_name.clone()).unwrap_or_else(|| label::plain(&context.identity));
    match options.hold_limit() {
        // The name would stay in the pool's sessions. Each transaction names itself.
        Some(limit) => pooled::connect(Login::new(server, context, None), limit).await,
        None => direct::connect(server, Login::new(server, context, Some(name))).await,
    }
}
