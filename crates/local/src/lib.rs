//! Locks without a server: [`local`] for the threads of one process, [`shared_table`] for the processes of one machine.

pub mod addon_file;
pub mod local;
#[cfg(unix)]
pub mod lock_file;
pub mod reservations;
#[cfg(any(target_os = "linux", target_os = "macos", windows))]
pub mod shared_table;
