//! Where the table is, who may use it, and when it begins anew.

use super::disk_copy::DiskCopy;
use super::layout::{
    BYTES, ENTRY, FIXED_WORDS, HEADER_LAYOUT, HEADER_MAGIC, LAST_EPOCH, LAST_TOKEN, LAYOUT, LIVES, UNDO,
};
use super::memory::Memory;
use super::mutex::SLEEPERS;
use super::system::{self, Folder};
use super::table::Table;
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Condition, Error, Kind, Result};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, OnceLock};

/// Bytes of the gate: who comes in, and then one per layout.
pub const ENTRANCE: u64 = 0;
pub const LAYOUTS: u64 = 255;
/// Then one for each process that uses inotify, of which Linux has only 128 for all programs of a user together.
const WATCHERS: u64 = 32;

/// The files of one folder, open, with this process inside.
pub struct Files {
    pub folder: Folder,
    /// Its locks: the lives of the processes.
    pub file: Arc<File>,
    pub table: Table,
    /// By which the table knows this process.
    pub epoch: u32,
    /// Kept open for the lock that says: a process with this layout lives.
    pub gate: File,
    /// Set from the start if the folder needs no copy.
    disk_copy: OnceLock<Option<DiskCopy>>,
}

impl Files {
    /// The copy of a folder that is in memory. Call this before a mark or a record is read, because the first call restores them after a reboot.
    pub fn disk_copy(&self) -> Option<&DiskCopy> {
        let open = || DiskCopy::open(&DiskCopy::place_for(&self.folder.path)?, &self.folder).ok();
        self.disk_copy.get_or_init(open).as_ref()
    }

    /// Whether the process with this epoch lives.
    pub fn is_alive(&self, epoch: u32) -> bool {
        epoch == self.epoch || system::is_locked(&self.file, system::READ, LIVES + u64::from(epoch), 1).unwrap_or(true)
    }

    /// Whether this process is one of those few, from now until its end.
    pub fn may_watch(&self) -> bool {
        (1..=WATCHERS).any(|byte| system::try_lock(&self.gate, system::WRITE, LAYOUTS + byte).unwrap_or(false))
    }

    /// Others may take this process for dead.
    pub fn end_life(&self) {
        let _ = system::lock(&self.file, system::NONE, LIVES + u64::from(self.epoch));
    }

    /// Whether the folder still has this table. Once it has not, others make another one. A folder that cannot be looked at says nothing.
    pub fn are_in_place(&self) -> bool {
        // A table from a backup does not know the processes that came after it, and who could not write to the disk is cut off and sees only zeros.
        let newest = self.table.memory.load(LAST_EPOCH).unwrap_or_default();
        if newest.wrapping_sub(self.epoch) & SLEEPERS >> 1 != 0 {
            return false;
        }
        // A touch behind the end of a truncated file would kill the process.
        if self.file.metadata().is_ok_and(|ours| ours.len() != BYTES as u64) {
            return false;
        }
        system::is_at(&self.file, &self.path())
            .unwrap_or_else(|error| !matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory))
    }

    pub fn path(&self) -> PathBuf {
        table_in(&self.folder.path)
    }
}

fn table_in(folder: &Path) -> PathBuf {
    folder.join(format!("table-{LAYOUT}"))
}

/// Whether somebody uses the table in a folder.
#[cfg(target_os = "linux")]
pub fn is_used(folder: &Path) -> io::Result<bool> {
    has_users(&File::open(table_in(folder))?)
}

fn has_users(table: &File) -> io::Result<bool> {
    system::is_locked(table, system::READ, LIVES, ENTRY - LIVES)
}

/// The `given` folder, or else that of this process's user.
pub fn choose_folder(given: Option<&Path>) -> Result<PathBuf> {
    let folder = given.map_or_else(system::own_folder, |given| Ok(given.to_path_buf()));
    folder.map_err(|error| Error::new(Kind::Server, "cannot look up this user's home folder").because(error))
}

/// The error for a file of the folder that cannot be read or written.
pub fn unusable(message: String, cause: &io::Error) -> Error {
    let is_full = matches!(cause.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
    Error {
        condition: is_full.then_some(Condition::NoRoom),
        ..Error::new(Kind::Server, message).because(cause)
    }
}

/// Opens the table in a folder, and makes it if there is none. `is_given` unless the folder is the default.
pub fn open(folder: &Path, is_given: bool) -> Result<Files> {
    let examples = if !is_given && cfg!(target_os = "linux") {
        " (in a read-only container a folder that you create in /dev/shm, under ProtectHome ?dir=/run/<RuntimeDirectory>); \
         each container or sandbox has its own /dev/shm, so several need a folder that all of them mount"
    } else {
        ""
    };
    let refused = |what: &str| {
        let folder = folder.display();
        let advice = "to use another folder, set ?dir=<folder> in all processes, or &dir= after another parameter";
        Error::new(Kind::Server, format!("lock folder {folder} {what}; {advice}{examples}"))
    };
    let failed = |what: &str, error: io::Error| refused(what).because(error);
    if !is_given {
        Folder::make(folder, 0o700).map_err(|error| failed("cannot be created", error))?;
        #[cfg(unix)]
        Folder::repair(folder).map_err(|error| failed("cannot be given mode 0700", error))?;
    }
    let opened = Folder::open(folder).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => failed("does not exist: create it", error),
        _ => failed("cannot be opened", error),
    })?;
    if !is_given && !opened.is_private() {
        return Err(refused(
            "must belong to this user and have mode 0700, and not be a link",
        ));
    }
    if !opened.is_coherent {
        return Err(refused(
            "is on a file system that cannot share memory, such as a network drive",
        ));
    }
    #[cfg(unix)]
    if opened.is_public() {
        let message = format!(
            "any user can end the holds in lock folder {}: stop its processes, and set ?dir= to a folder with mode 0700 or 2770",
            folder.display()
        );
        return Err(Error::new(Kind::InvalidUrl, message));
    }
    enter(opened, is_given).map_err(|error| match error.kind() {
        io::ErrorKind::AddrInUse => {
            // Does not offer another folder, whose locks would not exclude those processes.
            let message = format!(
                "lock folder {} is in use by processes with another version of this package: end them first",
                folder.display()
            );
            Error::new(Kind::Server, message)
        }
        _ => failed("cannot be used", error),
    })
}

fn enter(folder: Folder, is_given: bool) -> io::Result<Files> {
    let gate = loop {
        let path = folder.path.join("gate");
        let gate = folder.file(&path)?;
        system::lock(&gate, system::WRITE, ENTRANCE)?;
        // The folder may have been deleted while this one waited.
        if system::is_at(&gate, &path)? {
            break gate;
        }
    };
    let layout = u64::from(LAYOUT);
    for (first, count) in [(1, layout - 1), (layout + 1, LAYOUTS - layout)] {
        // A length of 0 would mean: to the end of the file.
        if count > 0 && system::is_locked(&gate, system::WRITE, first, count)? {
            return Err(io::ErrorKind::AddrInUse.into());
        }
    }
    let file = Arc::new(folder.file(&table_in(&folder.path))?);
    let (table, epoch) = prepare(&file)?;
    system::lock(&gate, system::READ, layout)?;
    system::lock(&gate, system::NONE, ENTRANCE)?;
    Ok(Files {
        folder,
        file,
        table,
        epoch,
        gate,
        disk_copy: if is_given {
            OnceLock::from(None)
        } else {
            OnceLock::new()
        },
    })
}

/// The table in its file, which begins anew if nobody lives who uses it, and the epoch of this process, which lives from now on.
fn prepare(file: &Arc<File>) -> io::Result<(Table, u32)> {
    // The gate may have been deleted alone, so the table is asked itself.
    let _locked = Locked::new(file)?;
    let is_used = has_users(file)?;
    if !is_used {
        // Nobody lives who knows what is in there. The first page stays for the last token, as the file ends there for a moment.
        system::clear(file, file.metadata()?.len().min(4096))?;
        system::reserve(file, 0, FIXED_WORDS * 4)?;
    } else if file.metadata()?.len() != BYTES as u64 {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let words = system::map(file)?;
    // Whoever tries again and again would run out of memory.
    live(file, words, is_used).inspect_err(|_| system::unmap(words))
}

/// Begins this process's life in the mapped table.
fn live(file: &Arc<File>, words: &'static [AtomicU32], is_used: bool) -> io::Result<(Table, u32)> {
    let memory = Memory::new(words);
    let reserving = Arc::clone(file);
    let table = Table::new(
        memory,
        Box::new(move |start, length| system::reserve(&reserving, start, length).is_ok()),
    );
    if !is_used {
        let (token, epoch) = if table.is_formatted() {
            (memory.load_long(LAST_TOKEN), memory.load(LAST_EPOCH))
        } else {
            (Ok(0), Ok(0))
        };
        // Whoever comes after a process that died here does it all again, with the token and the epoch that are still there.
        let kept = [HEADER_MAGIC, HEADER_LAYOUT, LAST_TOKEN, LAST_TOKEN + 1, LAST_EPOCH];
        for word in (0..UNDO).filter(|word| !kept.contains(word)) {
            memory.put(word, 0);
        }
        memory.put(LAST_EPOCH, epoch.unwrap_or_default());
        // Tokens also grow when the folder was deleted.
        let now = clock::wall_ms().saturating_mul(1_000_000);
        table.format(token.unwrap_or_default().max(now));
    } else if !table.is_formatted() {
        return Err(io::ErrorKind::InvalidData.into());
    }
    loop {
        let epoch = memory.load(LAST_EPOCH).unwrap_or_default().wrapping_add(1) & !SLEEPERS;
        memory.put(LAST_EPOCH, epoch);
        if !table.is_formatted() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        if epoch != 0 && system::try_lock(file, system::WRITE, LIVES + u64::from(epoch))? {
            return Ok((table, epoch));
        }
    }
}

/// Nobody else comes in, for as long as this lives.
struct Locked<'a>(&'a File);

impl<'a> Locked<'a> {
    fn new(file: &'a File) -> io::Result<Self> {
        system::lock(file, system::WRITE, ENTRY)?;
        Ok(Self(file))
    }
}

impl Drop for Locked<'_> {
    fn drop(&mut self) {
        let _ = system::lock(self.0, system::NONE, ENTRY);
    }
}
