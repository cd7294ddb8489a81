//! How a record of the record engine is stored as a MongoDB document.
//!
//! Deleting a record keeps the document and its version, and removes the body. So if the record is created again, it gets a higher version.

use crate::client::fields;
use bson::RawDocument;
use ipc_mutex_records::store::{Key, Record, Version};
use std::sync::Arc;

pub const COLLECTION: &str = "ipc_mutex_records";
/// The `_id` of a document that is not a record. A `find` reports the server's time only within the documents that it returns.
/// So a read by id also asks for this one, and gets the time even if none of its records exists.
/// The document is inserted after the indexes are built, so its absence also tells that they may be missing.
pub const CLOCK: &str = "clock";

pub fn id_of(key: &Key) -> String {
    format!("{}/{}", key.space.name(), key.id)
}

/// The version and the body of a record's document. A deleted record has no body. The default value, with version 0, stands for a missing document.
#[derive(Debug, Clone, Default)]
pub struct Stored {
    /// The server's time of the last write, in microseconds since 1970, or the previous version plus one if that is higher.
    pub version: u64,
    pub body: Option<Arc<str>>,
}

impl Stored {
    /// Reads `document`. `None` if it has no valid version.
    /// A body that is not a string becomes `?`. The engine cannot parse that, and so treats the record as unreadable, not as deleted.
    pub fn of(document: &RawDocument) -> Option<Self> {
        let version = fields::number(document, "version").filter(|version| (1..1 << 53).contains(version))?;
        let body = document
            .get("body")
            .ok()?
            .map(|body| body.as_str().unwrap_or("?").into());
        Some(Self {
            version: version as u64,
            body,
        })
    }

    /// Whether a compare-and-swap that expects the version `expected` would succeed. `None` expects a missing or deleted record.
    pub fn fits(&self, expected: Option<&Version>) -> bool {
        self.body.is_some().then_some(self.version) == expected.map(|version| version.number)
    }

    /// The state after a write of `body` at the server's time `now`.
    pub fn next(&self, body: Option<Arc<str>>, now: u64) -> Self {
        Self {
            version: (self.version + 1).max(now * 1000),
            body,
        }
    }

    pub fn record(self) -> Option<Record> {
        Some(Record {
            version: Version {
                number: self.version,
                tag: None,
            },
            written_at: self.version / 1000,
            body: self.body?,
        })
    }
}
