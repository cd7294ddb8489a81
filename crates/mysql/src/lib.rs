//! MySQL and MariaDB: a driver of the record engine. [`table`] keeps records in rows, by the statements of [`sql`], through [`client`].

mod client;
mod creation;
mod options;
mod scheme;
mod sql;
mod table;

use self::table::Table;
use ipc_mutex_backend::url::Server;
use ipc_mutex_backend::{Backend, Capabilities, Context, Descriptor};
use ipc_mutex_core::error::Result;
use ipc_mutex_records::Engine;
use std::rc::Rc;

pub static STORE: Descriptor = Descriptor {
    scheme: &scheme::SCHEME,
    capabilities: |_| Capabilities {
        schema: Some(creation::migration),
        ..Capabilities::default()
    },
    connect: |server, context| Box::pin(connect(server, context)),
};

async fn connect(server: &Server, context: Context) -> Result<Rc<dyn Backend>> {
    Engine::start(Table::open(server, context.clone()), &server.options, context).await
}
