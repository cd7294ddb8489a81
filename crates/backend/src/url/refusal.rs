//! Errors about a URL that carry a [`UrlFault`]. `LockManager.fromRedis()` builds a URL that its caller never sees, and words its errors from that.

use super::invalid;
use ipc_mutex_core::error::{Error, UrlFault};

/// A component, such as the port, has an invalid value.
pub fn of_part(name: &str, reason: &str) -> Error {
    with_fault(format!("invalid {name} in URL: {reason}"), Some(name), reason)
}

/// A parameter has an invalid value. A name that is no identifier may be masked or shortened, so it names no setting.
pub fn of_parameter(name: &str, reason: &str) -> Error {
    let error = in_url(&format!("invalid parameter {name}"), &format!(": {reason}"));
    match !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
        true => with_fault(error.message, Some(name), reason),
        false => error,
    }
}

/// Any other mistake. The message mentions the URL between `before` and `after`.
pub fn in_url(before: &str, after: &str) -> Error {
    with_fault(format!("{before} in URL{after}"), None, &format!("{before}{after}"))
}

pub(super) fn of_whole(reason: &str) -> Error {
    with_fault(format!("URL {reason}"), None, reason)
}

fn with_fault(message: String, part: Option<&str>, reason: &str) -> Error {
    let (part, reason) = (part.map(str::to_owned), reason.to_owned());
    Error {
        url_fault: Some(Box::new(UrlFault { part, reason })),
        ..invalid(message)
    }
}
