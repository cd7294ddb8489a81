//! Server sessions and their liveness. A session announces its end, and does not know what it holds.

pub mod control;
pub mod dedicated;
pub mod group;
pub mod pool;
mod settings;
pub mod sql;
pub mod standing;
pub mod transaction;
