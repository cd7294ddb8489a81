//! `rpm+redis+sentinel://<hosts>/<service>/<id>`: the hosts are Sentinels, which know the primary of the service.

use crate::options::{Options, Sentinel};
use ipc_mutex_backend::options::RemoteOptions;
use ipc_mutex_backend::url::scheme::Discovery;
use ipc_mutex_backend::url::{decode, refusal};
use ipc_mutex_core::error::Result;

pub(super) const PREFIX: &str = "rpm+redis+sentinel";
pub(super) const DISCOVERY: Discovery = Discovery {
    prefix: PREFIX,
    default_port: 26379,
    read_service,
};

fn read_service<'a>(path: &'a str, options: &mut RemoteOptions) -> Result<&'a str> {
    let (service, rest) = service(path)?;
    let sentinel = Sentinel {
        service,
        ..Sentinel::default()
    };
    options.own.change(|own: &mut Options| own.sentinel = Some(sentinel));
    Ok(rest)
}

/// The name of the service, decoded, and the rest of the path with its slash.
pub(super) fn service(path: &str) -> Result<(String, &str)> {
    let path = path.strip_prefix('/').unwrap_or_default();
    let (service, rest) = path.split_at(path.find('/').unwrap_or(path.len()));
    if service.is_empty() {
        return Err(refusal::in_url(
            "missing service",
            ": after the hosts, write the name that the Sentinels monitor, as in /mymaster/",
        ));
    }
    Ok((decode(service, "service")?, rest))
}
