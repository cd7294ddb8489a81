//! Addresses in Consul's key-value store.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// In a path, everything but letters, digits and these is escaped.
const PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'/');
/// Where to read a key or, if that ends with a slash, every key below it. A leader that was only just elected answers at once, from what it knows so
/// far, unless it is asked for a consistent answer: what it does not know yet would be taken for gone, and what is over for true.
pub fn path(key: &str) -> String {
    let below = if key.ends_with('/') { "&recurse" } else { "" };
    format!("/v1/kv/{}?consistent{below}", utf8_percent_encode(key, PATH))
}

/// Whether Consul 1.22 or later may refuse the keys of lock `id`. It decodes a key that has escapes, and then looks for a space or two dots.
pub fn may_be_refused(id: &str) -> bool {
    let decoded = percent_decode_str(id).decode_utf8_lossy();
    decoded != id && (decoded.contains(' ') || decoded.contains(".."))
}

/// Where the keys of all locks and processes are.
pub const ALL: &str = "IPC-Mutex-RPM/";
/// The folder of reservations. No lock has this id. The folder is inside the documented prefix.
pub const RESERVED: &str = "IPC-Mutex-RPM/%reserved/";
