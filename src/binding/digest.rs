//! A hash for JavaScript, where loading `node:crypto` would take a third of a process's first lock.

use super::guard;
use napi_derive::napi;
use sha2::{Digest, Sha256};

/// The SHA-256 of `text` in UTF-8, as lower-case hexadecimal digits.
#[napi]
pub fn hex_digest(text: String) -> guard::Result<String> {
    guard::run(|| {
        let digits = Sha256::digest(text).into_iter();
        digits
            .flat_map(|byte| [byte >> 4, byte & 0xf])
            .filter_map(|digit| char::from_digit(digit.into(), 16))
            .collect()
    })
}
