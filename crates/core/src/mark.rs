//! The stored form of a mark: the start of the latest period in which `once()` has run a job, in milliseconds since 1970.

use crate::error::{Error, Kind, Result};

/// The width of a stored mark, which is enough for JavaScript's last date. With a fixed width, the order of the texts is that of the numbers.
const DIGITS: usize = 16;

/// A mark in a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listed {
    /// The id of the job's lock, or what the store keeps in its place.
    pub id: String,
    /// Whether the store keeps only a digest of the id.
    pub is_digest: bool,
    /// The mark. `None` if the stored value is not a mark, and 0 for a mark that was cleared.
    pub period: Option<u64>,
}

impl Listed {
    /// The mark of lock `id`, which is stored as `value`.
    pub fn new(id: &str, value: &[u8]) -> Self {
        Self {
            id: id.to_owned(),
            is_digest: false,
            period: decode(value, id).ok(),
        }
    }
}

pub fn encode(period: u64) -> String {
    format!("{period:0DIGITS$}")
}

/// Reads a stored mark. An empty value means that there is none, and gives 0.
///
/// # Errors
/// `Server` if the value is not a mark. The message names `place` as where the value is stored.
pub fn decode(value: &[u8], place: &str) -> Result<u64> {
    if [0, DIGITS].contains(&value.len()) && value.iter().all(u8::is_ascii_digit) {
        return Ok(value.iter().fold(0, |sum, digit| sum * 10 + u64::from(digit - b'0')));
    }
    Err(Error::new(
        Kind::Server,
        format!("{place} holds no period of once(): delete it"),
    ))
}
