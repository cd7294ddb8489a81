//! Locks on MongoDB. The record engine (`ipc_mutex_records`) implements the locks, and this crate is the driver that stores the engine's records.
//!
//! [`collection`] implements the engine's `Store`. [`exchange`] performs its reads and writes, [`commands`] builds the commands, and [`client`] sends them.

mod barrier;
mod client;
mod collection;
mod commands;
mod document;
mod exchange;
mod indexes;
mod options;
mod scheme;
#[cfg(test)]
mod tests;

use self::collection::Collection;
use ipc_mutex_backend::url::Server;
use ipc_mutex_backend::{Backend, Capabilities, Context, Descriptor};
use ipc_mutex_core::error::Result;
use ipc_mutex_records::Engine;
use std::rc::Rc;

pub static STORE: Descriptor = Descriptor {
    scheme: &scheme::SCHEME,
    capabilities: |server| Capabilities {
        needs_name_servers: options::Options::of(&server.options).is_srv,
        has_costly_reads: true,
        ..Capabilities::default()
    },
    connect: |server, context| Box::pin(connect(server, context)),
};

async fn connect(server: &Server, context: Context) -> Result<Rc<dyn Backend>> {
    scheme::check_host_count(server.addresses.len(), options::Options::of(&server.options))?;
    Engine::start(Collection::open(server, context.clone()), &server.options, context).await
}
