//! The record of a reservation or a run: a file per name, beside the shared lock table.
//! Its first line is `<id> <version> <time of writing> <body>`, and an empty file is no record.
//!
//! Each [`Space`] has one further file, the *counter*, which contains the last version that was given out. Each read and swap holds the counter's file
//! lock, and not one on the record's own file. So a record's file can be deleted without a race.

use super::disk_copy::DiskCopy;
use super::files::unusable;
use super::member::Member;
use super::system::{self, Folder};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::Result;
use ipc_mutex_core::reservation::{Answer, Operation, Record, Space, Swap, Terms, split_number};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use uuid::Uuid;

/// The width of the number in the counter. The file lock covers the byte after it, since a file lock on Windows also blocks reading.
const DIGITS: usize = 16;
/// How many bytes of a record's file are read.
const LONGEST: u64 = 16 << 10;

/// Performs the operations in order, and blocks until the disk has all records that they wrote. A file that cannot be used gives a `Server` error.
pub fn perform_on_reservations(member: &Member, space: Space, operations: Vec<Operation>) -> Vec<Result<Answer>> {
    let (folder, disk_copy) = (&member.files.folder, member.files.disk_copy());
    let failed = |error: &io::Error| {
        let message = format!("{}s cannot use their files in {}", space.name(), folder.path.display());
        unusable(message, error)
    };
    let (counter, prefix) = (
        folder.path.join(format!("{}s", space.name())),
        format!("{}-", space.name()),
    );
    let only_reads = !operations
        .iter()
        .any(|operation| matches!(operation, Operation::Swap(..)));
    // Reading runs creates no file. The first swap creates the counter, so without a counter there are no records.
    if space == Space::Run && only_reads && matches!(counter.try_exists(), Ok(false)) {
        return vec![Ok(Answer::page(Vec::new(), None, clock::wall_ms(), Terms::PLAIN)); operations.len()];
    }
    let files = match folder.file(&counter) {
        Ok(file) => Files {
            folder,
            disk_copy,
            counter: file,
            prefix,
        },
        Err(error) => return vec![Err(failed(&error)); operations.len()],
    };
    // Only its existence matters after a reboot, because versions also grow with the clock.
    files.copy(&counter);
    let answers = Vec::from_iter(operations.into_iter().map(|operation| files.perform(operation)));
    // The flushes come after all writes, so that they share a commit of the file system's journal.
    let flushed = |answer: io::Result<Answer>| files.flush(answer?);
    let results = answers.into_iter().map(flushed);
    results.map(|result| result.map_err(|error| failed(&error))).collect()
}

struct Files<'a> {
    folder: &'a Folder,
    disk_copy: Option<&'a DiskCopy>,
    counter: File,
    /// Begins the name of each record's file.
    prefix: String,
}

impl Files<'_> {
    fn perform(&self, operation: Operation) -> io::Result<Answer> {
        let (id, swap) = match operation {
            Operation::Read(id) => (id, None),
            Operation::Swap(id, swap) => (id, Some(swap)),
            Operation::List { .. } => return self.list(),
        };
        let path = self.path_of(&id);
        self.locked(|| {
            let (now, stored) = (clock::wall_ms(), self.read(&path)?.map(|(_, record)| record));
            let version = stored.as_ref().map(|record| record.version.number);
            let (swapped, record) = match swap.filter(|swap| swap.expected_number() == version) {
                Some(swap) => (true, self.write(&path, &id, swap, now)?),
                None => (false, stored),
            };
            self.copy(&path);
            Ok(Answer::one(id, swapped, record, now, Terms::PLAIN))
        })
    }

    fn copy(&self, path: &Path) {
        if let Some(copy) = self.disk_copy {
            copy.update(path);
        }
    }

    fn list(&self) -> io::Result<Answer> {
        let (now, mut records) = (clock::wall_ms(), Vec::new());
        for entry in fs::read_dir(&self.folder.path)? {
            let path = entry?.path();
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            // `Folder::file` may create a file under a temporary name, which has an extension. Such a file is no record.
            if name.starts_with(&self.prefix) && path.extension().is_none() {
                let found = self.locked(|| self.read(&path))?;
                records.extend(found.filter(|(id, _)| self.path_of(id) == path));
            }
        }
        Ok(Answer::page(records, None, now, Terms::PLAIN))
    }

    /// The file is named by a hash of the id, because an id may be longer than a file name, and some file systems ignore case.
    fn path_of(&self, id: &str) -> PathBuf {
        let name = Uuid::new_v5(&Uuid::NAMESPACE_URL, id.as_bytes());
        self.folder.path.join(format!("{}{name}", self.prefix))
    }

    fn locked<T>(&self, work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        system::lock(&self.counter, system::WRITE, DIGITS as u64)?;
        let outcome = work();
        system::lock(&self.counter, system::NONE, DIGITS as u64)?;
        outcome
    }

    /// Reads the id and the record from a file. Text in another format gives the version 0 and no body.
    fn read(&self, path: &Path) -> io::Result<Option<(Arc<str>, Record)>> {
        let mut bytes = Vec::new();
        match path.symlink_metadata() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            _ => self.folder.file(path)?.take(LONGEST).read_to_end(&mut bytes)?,
        };
        let text = String::from_utf8_lossy(&bytes);
        Ok(text.lines().next().map(|line| {
            let (id, rest) = line.split_once(' ').unwrap_or_default();
            let (version, value) = split_number(rest).unwrap_or_default();
            (id.into(), Record::decode(version, value.as_bytes()))
        }))
    }

    /// Writes in place: a folder with the sticky bit forbids to replace or delete another user's file.
    fn write(&self, path: &Path, id: &str, swap: Swap, now: u64) -> io::Result<Option<Record>> {
        let version = self.next_version(swap.expected_number().unwrap_or_default().max(now * 1000))?;
        let Some(body) = swap.body else {
            return self.delete(path).map(|()| None);
        };
        let line = format!("{id} {version} {}\n", Record::encode(now, &body));
        let (file, mut earlier) = (self.folder.file(path)?, Vec::new());
        (&file).take(LONGEST).read_to_end(&mut earlier)?;
        // A full disk may take only a part of the line, which would read as a reservation without an end. So a failed write restores the earlier text,
        // whose space on the disk is allocated already.
        overwrite(&file, line.as_bytes()).inspect_err(|_| {
            let _ = match earlier.is_empty() {
                true => self.delete(path),
                false => overwrite(&file, &earlier),
            };
        })?;
        Ok(Some(Record {
            version: version.into(),
            written_at: now,
            body,
        }))
    }

    fn delete(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path).or_else(|_| self.folder.file(path)?.set_len(0))
    }

    /// A number above `least` and above all earlier ones.
    fn next_version(&self, least: u64) -> io::Result<u64> {
        let (mut counter, mut digits) = (&self.counter, Vec::new());
        counter.rewind()?;
        counter.take(DIGITS as u64).read_to_end(&mut digits)?;
        let last = String::from_utf8_lossy(&digits)
            .parse()
            .ok()
            .filter(|last| *last < 1 << 52);
        let version = least.max(last.unwrap_or_default()) + 1;
        counter.rewind()?;
        counter.write_all(format!("{version:0DIGITS$}").as_bytes())?;
        Ok(version)
    }

    /// Flushes the record that a swap has written. A deletion needs no flush: if a power cut undoes it, the reservation still expires at its end.
    fn flush(&self, answer: Answer) -> io::Result<Answer> {
        if let (true, [(id, _)]) = (answer.swapped, &*answer.records) {
            match OpenOptions::new().write(true).open(self.path_of(id)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                file => file?.sync_data()?,
            }
            if let Some(copy) = self.disk_copy {
                copy.flush(&self.path_of(id));
            }
        }
        Ok(answer)
    }
}

fn overwrite(mut file: &File, bytes: &[u8]) -> io::Result<()> {
    file.rewind()?;
    file.write_all(bytes)?;
    file.set_len(bytes.len() as u64)
}
