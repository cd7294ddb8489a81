//! Advisory locks as mutexes.

pub mod direct;
pub mod key;
pub mod label;
mod query;
mod sql;
mod tokens;
