//! The lock protocol. [`state`] has what this process knows of its requests, and [`keys`] what the server stores.
//! [`legacy`] has what is needed only to share locks with ipc-mutex 1.1.2.

pub mod acquire;
mod entries;
mod keys;
pub mod legacy;
mod notify;
mod permit_view;
pub mod permits;
pub mod query;
pub mod release;
pub mod renewal;
pub mod shared_read;
pub mod state;
mod steps;
pub mod view;
pub mod watch;
