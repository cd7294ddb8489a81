//! Errors about a URL that carry a [`UrlFault`]: the faulty part and the reason, apart from the message.
//! `LockManager.fromRedis()` builds a URL that its caller never sees, so it words its own errors from the `UrlFault`.

use super::invalid;
use ipc_mutex_core::error::{Error, UrlFault};

/// A component, such as the port, has an invalid value.
pub fn of_part(name: &str, reason: &str) -> Error {
    with_fault(format!("invalid {name} in URL: {reason}"), Some(name), reason)
}

/// A parameter has an invalid value. If `name` is no identifier, it may have been masked or shortened, so the [`UrlFault`] does not name it as the part.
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
