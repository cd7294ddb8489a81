//! A record as a document. A deleted record leaves a document without a body, so that its next version is a higher one.

use crate::client::fields;
use bson::RawDocument;
use ipc_mutex_records::store::{Key, Record, Version};
use std::sync::Arc;

pub const COLLECTION: &str = "ipc_mutex_records";
/// The `_id` of a document that gives every read a time. It exists once the indexes do.
pub const CLOCK: &str = "clock";

pub fn id_of(key: &Key) -> String {
    format!("{}/{}", key.space.name(), key.id)
}

/// The default stands for a missing document.
#[derive(Debug, Clone, Default)]
pub struct Stored {
    /// Microseconds since 1970.
    pub version: u64,
    pub body: Option<Arc<str>>,
}

impl Stored {
    /// `None` if the document has no valid version. A body that is no text becomes one that the engine cannot read.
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

    /// Whether a swap with this expectation would take place.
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
