//! The files of both lock tables, compiled for loom, and the tests that run them in every interleaving.
#![cfg(test)]
// Not everything of these modules is used here.
#![allow(dead_code, unused_imports)]
// Here a table has one bucket and one place, so that there are fewer interleavings.
#![allow(clippy::modulo_one)]

#[path = "../../../src/core/mod.rs"]
mod core;
#[path = "../../../src/error.rs"]
mod error;
#[path = "../../../src/local/mod.rs"]
mod local;

#[path = "../../words/mod.rs"]
mod words;

/// All that the shared table asks of the clock.
mod clock {
    pub fn coarse_wall_ms() -> u64 {
        1
    }
}

mod environment;
mod names;
mod shared_table;
mod word;
