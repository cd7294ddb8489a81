//! The files of the table that processes share, on a simulated system, and the tests that run them in every interleaving.

#[path = "../../../../src/shared_table/layout.rs"]
mod layout;
#[path = "../../../../src/shared_table/lists.rs"]
mod lists;
#[path = "../../../../src/shared_table/looks.rs"]
mod looks;
#[path = "../../../../src/shared_table/memory.rs"]
mod memory;
#[path = "../../../../src/shared_table/mutex.rs"]
mod mutex;
#[path = "../../../../src/shared_table/news.rs"]
mod news;
#[path = "../../../../src/shared_table/places.rs"]
mod places;
#[path = "../../../../src/shared_table/slots.rs"]
mod slots;
#[path = "../../../../src/shared_table/table.rs"]
mod table;
#[path = "../../../../src/shared_table/tests/fuse.rs"]
mod tests;
#[path = "../../../../src/shared_table/words.rs"]
mod words;

mod processes;
mod system;

use system::AtomicU32;
