//! etcd's gRPC API: connections, errors, batching and limits. [`cluster`] is the entry.

pub mod bundle;
pub mod channel;
pub mod cluster;
pub mod fault;
pub mod flat;
pub mod kv;
pub mod limiter;
pub mod link;
pub mod login;
pub mod reads;
pub mod watch;
