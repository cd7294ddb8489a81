//! The mark of `once()`: a file per lock, beside the shared lock table. The table cannot keep marks, because it begins anew when its last process has ended.

use super::files::unusable;
use super::member::Member;
use super::system;
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::mark::{self, Listed};
use parking_lot::Mutex;
use std::fs::{self, File};
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::thread;
use uuid::Uuid;

const PREFIX: &str = "period-";
/// How many bytes of a mark's file are read. The file lock covers the byte after them, since a file lock on Windows also blocks reading.
const LONGEST: u64 = 64;
/// How many files are flushed at a time. Concurrent flushes share the commits of the file system's journal.
const FLUSHERS: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MarkChange {
    /// Stores the larger of this period and the mark. With 0, only reads.
    Raise(u64),
    /// Empties the file, whatever it contains.
    Clear,
}

impl MarkChange {
    fn writes_over(self, previous: u64) -> bool {
        match self {
            Self::Raise(period) => previous < period,
            Self::Clear => true,
        }
    }
}

/// The state of one change in a batch.
struct Applied {
    path: PathBuf,
    needs_flush: bool,
    previous: io::Result<u64>,
}

/// Changes the marks of these lock ids in order, and blocks until the disk has all changes.
///
/// Each result is the previous mark, 0 for none and for `Clear`, or a `Server` error if the file cannot be used.
pub fn change_marks<'a>(member: &Member, changes: impl Iterator<Item = (&'a str, MarkChange)>) -> Vec<Result<u64>> {
    let mut batch: Vec<_> = changes
        .map(|(id, change)| apply(member, path_of(member, id), change))
        .collect();
    flush(member, &mut batch);
    let results = batch.into_iter().map(|Applied { path, previous, .. }| {
        previous.map_err(|error| {
            let message = format!("once() cannot use the file {}", path.display());
            unusable(message, &error)
        })
    });
    results.collect()
}

/// Lists the marks of the folder under their file names, because a file does not contain its lock's id. A file that cannot be used has no period.
///
/// # Errors
/// `Server` if the folder cannot be read.
pub fn list_marks(member: &Member) -> Result<Vec<Listed>> {
    let folder = &member.files.folder.path;
    member.files.disk_copy();
    let failed = |error: io::Error| {
        Error::new(Kind::Server, format!("cannot list the marks in {}", folder.display())).because(error)
    };
    let mut marks = Vec::new();
    for entry in fs::read_dir(folder).map_err(failed)? {
        let name = entry.map_err(failed)?.file_name().to_string_lossy().into_owned();
        if name
            .strip_prefix(PREFIX)
            .is_some_and(|rest| Uuid::try_parse(rest).is_ok())
        {
            let period = apply(member, folder.join(&name), MarkChange::Raise(0)).previous.ok();
            marks.push(Listed {
                id: name,
                is_digest: true,
                period,
            });
        }
    }
    Ok(marks)
}

/// The file is named by a hash of the id, because an id may be longer than a file name, and some file systems ignore case.
fn path_of(member: &Member, id: &str) -> PathBuf {
    let name = Uuid::new_v5(&Uuid::NAMESPACE_URL, id.as_bytes());
    member.files.folder.path.join(format!("{PREFIX}{name}"))
}

fn apply(member: &Member, path: PathBuf, change: MarkChange) -> Applied {
    let (folder, disk_copy) = (&member.files.folder, member.files.disk_copy());
    let previous = if change == MarkChange::Raise(0) && is_absent(&path) {
        Ok(0)
    } else {
        folder.file(&path).and_then(|file| {
            system::lock(&file, system::WRITE, LONGEST)?;
            let previous = rewrite(&file, change);
            if let Some(copy) = disk_copy {
                copy.update(&path);
            }
            system::lock(&file, system::NONE, LONGEST)?;
            previous
        })
    };
    Applied {
        path,
        needs_flush: previous.as_ref().is_ok_and(|previous| change.writes_over(*previous)),
        previous,
    }
}

fn is_absent(path: &Path) -> bool {
    path.symlink_metadata()
        .is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

/// Writes in place: a mark has a fixed length, and a folder with the sticky bit forbids a rename over another user's file.
fn rewrite(mut file: &File, change: MarkChange) -> io::Result<u64> {
    let MarkChange::Raise(period) = change else {
        return file.set_len(0).map(|()| 0);
    };
    let mut text = Vec::new();
    file.take(LONGEST).read_to_end(&mut text)?;
    let previous = mark::decode(&text, "the file").map_err(|error| io::Error::other(error.message))?;
    if change.writes_over(previous) {
        file.rewind()?;
        file.write_all(mark::encode(period).as_bytes())?;
    }
    Ok(previous)
}

/// Flushes the written files to the disk. Each is opened again and not kept open since its write, so that a batch of any size needs few descriptors.
fn flush(member: &Member, batch: &mut [Applied]) {
    let written: Vec<_> = batch.iter_mut().filter(|applied| applied.needs_flush).collect();
    let threads = written.len().min(FLUSHERS);
    let written = Mutex::new(written);
    let next = || written.lock().pop();
    let work = || {
        while let Some(applied) = next() {
            let file = member.files.folder.file(&applied.path);
            if let Err(error) = file.and_then(|file| file.sync_data()) {
                applied.previous = Err(error);
            }
            if let Some(copy) = member.files.disk_copy() {
                copy.flush(&applied.path);
            }
        }
    };
    thread::scope(|scope| {
        for _ in 1..threads {
            // An error is ignored: if a thread cannot start, the other threads do its work.
            let _ = thread::Builder::new().spawn_scoped(scope, work);
        }
        work();
    });
}
