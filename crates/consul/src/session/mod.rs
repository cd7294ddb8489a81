//! The liveness of processes: the Consul sessions of this process, and the detection of other processes that have died. This layer knows no holds.

pub mod api;
pub mod manager;
pub mod process;
pub mod sessions;
pub mod suspects;
