//! What Consul answers.

use ipc_mutex_core::time::Moment;
use reqwest::StatusCode;

/// An answer of the server that is not an error.
#[cfg_attr(test, derive(Hash))]
pub struct Reply {
    pub status: StatusCode,
    /// `X-Consul-Index`.
    pub index: u64,
    /// `Date`, in milliseconds since 1970.
    pub date: Option<u64>,
    pub body: Vec<u8>,
}

/// A reading of the agent's clock, in whole seconds.
#[derive(Clone, Copy)]
pub struct Dated {
    pub millis: u64,
    /// When its request left this process.
    pub sent: Moment,
}
