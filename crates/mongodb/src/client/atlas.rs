//! Advice in error messages for hosts of MongoDB Atlas. Atlas gives no reason when it refuses a connection, so the advice names likely causes.

use std::io;
use tokio_rustls::rustls::{self, AlertDescription};

pub const NOT_ADMITTED: &str = "admits no connection: check Atlas's IP access list, and whether the cluster is paused";
pub const NO_RECORD: &str = "has no SRV record: check the name, and whether the cluster is paused in Atlas";

pub fn has_host(host: &str) -> bool {
    host.trim_end_matches('.')
        .to_ascii_lowercase()
        .ends_with(".mongodb.net")
}

/// Whether `cause`, the failure of a new connection, may mean that the client's IP address is not on Atlas's access list.
/// That holds for any network error, and for two TLS alerts from the server. Other TLS errors, such as an invalid certificate, do not count.
pub fn may_be_refusal(cause: &io::Error) -> bool {
    matches!(
        cause.get_ref().and_then(|inner| inner.downcast_ref()),
        None | Some(rustls::Error::AlertReceived(
            AlertDescription::InternalError | AlertDescription::AccessDenied
        ))
    )
}
