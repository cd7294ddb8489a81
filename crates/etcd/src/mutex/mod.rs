//! The lock protocol. [`state`] has what this process knows of its requests, and [`keys`] what the server stores.
//! [`legacy`] has what is needed only to share locks with ipc-mutex 1.1.2.

pub mod acquire;
mod hold;
pub mod keys;
pub mod legacy;
mod permit_releases;
mod permit_view;
mod permit_watches;
pub mod permits;
pub mod query;
pub mod release;
pub mod renewal;
pub mod state;
mod view;
