//! Building blocks for the tasks of the runtime's thread.

pub mod background;
pub mod catch_panic;
pub mod latch;
