//! Server sessions and their liveness. A session reports when it has ended, but does not know which locks it holds.

pub mod control;
pub mod dedicated;
pub mod group;
pub mod pool;
pub mod seats;
mod settings;
pub mod sql;
pub mod standing;
pub mod transaction;
