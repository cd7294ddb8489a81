//! The mark of `once()`: a file per lock beside the table. The table itself begins anew when its last process has ended.

use super::member::Member;
use super::system;
use crate::core::mark;
use crate::error::{Error, Kind, Result};
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use uuid::Uuid;

/// How many bytes of the file are read. The lock lies on the next one, since a lock on Windows also blocks reading.
const LONGEST: u64 = 64;

/// Stores the larger of `period` and the mark of lock `id`. Returns the previous mark, or 0.
///
/// # Errors
/// `LockLost` if the table was deleted; `Server` if the file cannot be used.
pub fn raise_mark(member: &Member, id: &str, period: u64) -> Result<u64> {
    if member.is_lost() {
        return Err(Error::new(Kind::LockLost, "the lock table was deleted"));
    }
    let folder = &member.files.folder;
    // An id may be longer than a file name, and some file systems ignore case.
    let name = Uuid::new_v5(&Uuid::NAMESPACE_URL, id.as_bytes());
    let path = folder.path.join(format!("period-{name}"));
    folder
        .file(&path)
        .and_then(|file| raise(&file, period))
        .map_err(|error| {
            let message = format!("once() cannot use the file {}", path.display());
            Error::new(Kind::Server, message).because(error)
        })
}

fn raise(file: &File, period: u64) -> io::Result<u64> {
    system::lock(file, system::WRITE, LONGEST)?;
    let previous = replace_if_smaller(file, period);
    // Before the flush, so that no other process waits for the disk.
    system::lock(file, system::NONE, LONGEST)?;
    if previous.as_ref().is_ok_and(|previous| *previous < period) {
        file.sync_data()?;
    }
    previous
}

/// Writes in place: a mark has a fixed length, and a folder with the sticky bit forbids a rename over another user's file.
fn replace_if_smaller(mut file: &File, period: u64) -> io::Result<u64> {
    let mut text = Vec::new();
    file.take(LONGEST).read_to_end(&mut text)?;
    let previous = mark::decode(&text, "the file").map_err(|error| io::Error::other(error.message))?;
    if previous < period {
        file.rewind()?;
        file.write_all(mark::encode(period).as_bytes())?;
    }
    Ok(previous)
}
