//! What Linux and macOS have in common: locks of open files, mapped memory, and FIFOs.

mod event;
mod folder;
#[cfg_attr(target_os = "linux", path = "linux.rs")]
#[cfg_attr(target_os = "macos", path = "macos.rs")]
mod kernel;

pub use event::Event;
pub use folder::{Folder, is_at};
pub use kernel::*;

use crate::shared_table::layout::{BYTES, WORDS};
use std::fs::File;
use std::io::{self, Error};
use std::mem;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::ptr;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicPtr, AtomicU32, AtomicUsize, Ordering};

pub type Lock = libc::c_int;
pub const WRITE: Lock = libc::F_WRLCK as Lock;
pub const READ: Lock = libc::F_RDLCK as Lock;
pub const NONE: Lock = libc::F_UNLCK as Lock;

fn region(kind: Lock, start: u64, length: u64) -> libc::flock {
    // SAFETY: zeros are a value of this type, which has members on some systems that are of no interest.
    let mut region: libc::flock = unsafe { mem::zeroed() };
    region.l_type = kind as _;
    region.l_whence = libc::SEEK_SET as _;
    region.l_start = start as _;
    region.l_len = length as _;
    region
}

fn checked(status: libc::c_int) -> io::Result<libc::c_int> {
    if status < 0 {
        Err(Error::last_os_error())
    } else {
        Ok(status)
    }
}

fn again<T>(mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match call() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

fn control(file: &File, command: libc::c_int, region: &mut libc::flock) -> io::Result<()> {
    // SAFETY: an open file and a local of the right type.
    again(|| checked(unsafe { libc::fcntl(file.as_raw_fd(), command, region as *mut libc::flock) })).map(drop)
}

/// Waits until this open file has the lock on a byte.
pub fn lock(file: &File, kind: Lock, byte: u64) -> io::Result<()> {
    control(file, libc::F_OFD_SETLKW, &mut region(kind, byte, 1))
}

/// The same without waiting. `false` if another open file has it.
pub fn try_lock(file: &File, kind: Lock, byte: u64) -> io::Result<bool> {
    match control(file, libc::F_OFD_SETLK, &mut region(kind, byte, 1)) {
        Ok(()) => Ok(true),
        Err(error) if matches!(error.raw_os_error(), Some(libc::EAGAIN | libc::EACCES)) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Whether another open file has a lock there that excludes one of this kind.
pub fn is_locked(file: &File, kind: Lock, start: u64, length: u64) -> io::Result<bool> {
    let mut region = region(kind, start, length);
    control(file, libc::F_OFD_GETLK, &mut region)?;
    Ok(Lock::from(region.l_type) != NONE)
}

/// Where a table is mapped, 0 if it is not any more, and the one that was mapped before it.
struct Mapped(AtomicUsize, Option<&'static Mapped>);
/// The last one.
static MAPPED: AtomicPtr<Mapped> = AtomicPtr::new(ptr::null_mut());
/// What the program did at SIGBUS before.
static BEFORE: OnceLock<libc::sigaction> = OnceLock::new();

/// Maps the table. The memory is not given back once it was used, so nobody can be left with a pointer to nothing. If somebody cuts the file off, or the disk has no
/// room for a write, the memory becomes this process's own, all 0, and the process goes on.
pub fn map(file: &File) -> io::Result<&'static [AtomicU32]> {
    let access = libc::PROT_READ | libc::PROT_WRITE;
    BEFORE.get_or_init(|| {
        // SAFETY: zeros are values of this type; the handler has the signature that SA_SIGINFO asks for.
        unsafe {
            let (mut action, mut before): (libc::sigaction, libc::sigaction) = (mem::zeroed(), mem::zeroed());
            action.sa_sigaction = replace as *const () as usize;
            action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK | libc::SA_NODEFER;
            libc::sigaction(libc::SIGBUS, &action, &mut before);
            before
        }
    });
    // SAFETY: a new mapping of the whole table, which the file is as long as; zeros are valid, and all sides use atomic operations.
    unsafe {
        let start = libc::mmap(ptr::null_mut(), BYTES, access, libc::MAP_SHARED, file.as_raw_fd(), 0);
        if start == libc::MAP_FAILED {
            return Err(Error::last_os_error());
        }
        let entry = Box::into_raw(Box::new(Mapped(AtomicUsize::new(start as usize), None)));
        let mut last = ptr::null_mut();
        // No other thread sees the entry before the exchange succeeds.
        while let Err(now) = MAPPED.compare_exchange(last, entry, Ordering::SeqCst, Ordering::SeqCst) {
            last = now;
            (*entry).1 = last.as_ref();
        }
        Ok(std::slice::from_raw_parts(start.cast::<AtomicU32>(), WORDS))
    }
}

/// The table that is mapped at an address.
fn mapped(address: usize) -> Option<&'static Mapped> {
    // SAFETY: what is in the list stays there.
    let last = unsafe { MAPPED.load(Ordering::SeqCst).as_ref() };
    std::iter::successors(last, |mapped| mapped.1).find(|mapped| {
        let start = mapped.0.load(Ordering::SeqCst);
        start != 0 && (start..start + BYTES).contains(&address)
    })
}

/// Gives the memory of a table back that nobody uses.
pub fn unmap(words: &'static [AtomicU32]) {
    let start = words.as_ptr() as usize;
    if let Some(table) = mapped(start) {
        table.0.store(0, Ordering::SeqCst);
        // SAFETY: the caller has the only reference, and uses it no more.
        unsafe { libc::munmap(start as *mut libc::c_void, BYTES) };
    }
}

/// The handler of SIGBUS, which is what a touch behind the end of a file brings, and a write that the disk refuses.
extern "C" fn replace(signal: libc::c_int, info: *mut libc::siginfo_t, context: *mut libc::c_void) {
    // SAFETY: the system gives valid pointers. Only calls are made that a handler may make: the memory of a table is replaced as a whole, and everything
    // else is left to whoever was there before.
    unsafe {
        let address = (*info).si_addr() as usize;
        if let Some(table) = mapped(address) {
            let start = table.0.load(Ordering::SeqCst);
            let access = libc::PROT_READ | libc::PROT_WRITE;
            let kind = libc::MAP_FIXED | libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
            if libc::mmap(start as *mut libc::c_void, BYTES, access, kind, -1, 0) != libc::MAP_FAILED {
                return;
            }
        }
        match BEFORE.get() {
            Some(before) if ![libc::SIG_DFL, libc::SIG_IGN].contains(&before.sa_sigaction) => {
                let handler: extern "C" fn(libc::c_int, *mut libc::siginfo_t, *mut libc::c_void) =
                    mem::transmute(before.sa_sigaction);
                handler(signal, info, context);
            }
            _ => {
                libc::signal(signal, libc::SIG_DFL);
                libc::raise(signal);
            }
        }
    }
}

pub fn effective_user() -> u32 {
    // SAFETY: only gives a number.
    unsafe { libc::geteuid() }
}

/// The home folder of a user as the system's list of users has it. `None` if the user is not in there, which is not the same as an error.
fn home_of(user: u32) -> io::Result<Option<PathBuf>> {
    let mut buffer = vec![0; 16 * 1024];
    // SAFETY: zeros are a value of this type; the buffer is as long as the call is told, and outlives the text in it.
    unsafe {
        let mut entry: libc::passwd = mem::zeroed();
        let mut found = ptr::null_mut();
        let status = libc::getpwuid_r(user, &mut entry, buffer.as_mut_ptr(), buffer.len(), &mut found);
        // The last four are other ways to say that there is none.
        if ![0, libc::ENOENT, libc::ESRCH, libc::EBADF, libc::EPERM].contains(&status) {
            return Err(Error::from_raw_os_error(status));
        }
        if found.is_null() || entry.pw_dir.is_null() {
            return Ok(None);
        }
        let home = std::ffi::CStr::from_ptr(entry.pw_dir).to_bytes();
        Ok(Some(PathBuf::from(std::ffi::OsStr::from_bytes(home))).filter(|home| home.is_absolute()))
    }
}

/// Gives a file the length of a table, with zeros behind its first bytes.
pub fn clear(file: &File, kept: u64) -> io::Result<()> {
    let mut limit = libc::rlimit {
        rlim_cur: 0,
        rlim_max: 0,
    };
    // SAFETY: the pointer is to a local.
    checked(unsafe { libc::getrlimit(libc::RLIMIT_FSIZE, &raw mut limit) })?;
    // The system would send SIGXFSZ, for which the listeners of some packages end the process.
    if limit.rlim_cur < BYTES as libc::rlim_t {
        return Err(io::Error::from_raw_os_error(libc::EFBIG));
    }
    file.set_len(kept)?;
    file.set_len(BYTES as u64)
}

/// Gives a part of a file room on the disk by writing what is there once more. Nobody else may write there now.
fn rewrite(file: &File, start: usize, length: usize) -> io::Result<()> {
    let mut bytes = vec![0; length];
    file.read_exact_at(&mut bytes, start as u64)?;
    file.write_all_at(&bytes, start as u64)
}

fn file_system(file: &File) -> io::Result<libc::statfs> {
    // SAFETY: zeros are a value of this type, and the pointer is to a local.
    unsafe {
        let mut status: libc::statfs = mem::zeroed();
        again(|| checked(libc::fstatfs(file.as_raw_fd(), &mut status)))?;
        Ok(status)
    }
}
