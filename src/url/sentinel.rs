//! `rpm+redis+sentinel://<hosts>/<service>/<id>`: the hosts are Sentinels, which know the primary of the service.

use super::{decode, invalid};
use crate::error::Result;

pub(super) const PREFIX: &str = "rpm+redis+sentinel";
pub(super) const PORT: u16 = 26379;

/// The name of the service, decoded, and the rest of the path with its slash.
pub(super) fn service(path: &str) -> Result<(String, &str)> {
    let path = path.strip_prefix('/').unwrap_or_default();
    let (service, rest) = path.split_at(path.find('/').unwrap_or(path.len()));
    if service.is_empty() {
        return Err(invalid(
            "missing service in URL: after the hosts, write the name that the Sentinels monitor, as in /mymaster/",
        ));
    }
    Ok((decode(service, "service")?, rest))
}
