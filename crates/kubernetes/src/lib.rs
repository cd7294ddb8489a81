//! Kubernetes as a store of [records](ipc_mutex_records). Each record is a Lease.

mod client;
mod config;
mod lease;
mod options;
mod scheme;
mod store;
mod watch;

use futures_util::future::try_join;
use ipc_mutex_backend::url::Server;
use ipc_mutex_backend::{Capabilities, Context, Descriptor};
use ipc_mutex_core::error::{Error, Result};
use ipc_mutex_records::Engine;
use ipc_mutex_records::store::{Channel, Store};

pub static STORE: Descriptor = Descriptor {
    scheme: &scheme::SCHEME,
    capabilities: |server| Capabilities {
        has_costly_reads: true,
        login_time: config::login_time(server),
        ..Capabilities::default()
    },
    connect: |server, context| {
        Box::pin(Engine::start(
            connect(server, context.clone()),
            &server.options,
            context,
        ))
    },
};

/// Finds the cluster, and makes sure that its Leases can be read.
async fn connect(server: &Server, context: Context) -> Result<store::Leases> {
    let client = client::Client::new(server, context.clone()).await?;
    let advice = client.config.ignored_kubeconfig();
    let store = store::Leases::new(client);
    let pinged = try_join(store.ping(Channel::Work), store.ping(Channel::Renewal)).await;
    if let Some(advice) = advice {
        // A client that fails to connect emits no warnings, so the advice goes into the error's message instead.
        if let Err(error) = pinged {
            let message = format!("{}; {advice}", error.message);
            return Err(Error { message, ..error });
        }
        context.warn("KUBECONFIG_IGNORED", advice);
    }
    pinged?;
    Ok(store)
}
