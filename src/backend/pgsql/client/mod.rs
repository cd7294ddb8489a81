//! Connections: addresses, login and errors.

mod abandoned;
pub mod connect;
pub mod fault;
mod key_data;
pub mod login;
mod wire;
