//! Server sessions and their liveness. A session announces its end, and does not know what it holds.

pub mod control;
pub mod dedicated;
pub mod group;
pub mod sql;
pub mod standing;
