//! Consul's HTTP API: requests, errors, batching and limits. [`link`] is the entry.

pub mod batch;
pub mod fault;
pub mod kv;
mod limiter;
pub mod link;
pub mod plain_keys;
mod queries;
pub mod reply;
pub mod route;
mod token;
pub mod txn;
