//! Scripts without `#!`. The `execvp` of glibc and macOS hands them to `sh`, but that of musl fails with `ENOEXEC`.

use std::ffi::{CString, OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::{env, io};

/// Where musl searches without `PATH`.
const DEFAULT_PATH: &str = "/usr/local/bin:/bin:/usr/bin";

/// Calls `spawn` with the program and the arguments of `words`. If the system does not know the program's format, calls it again for `sh`.
pub fn spawn_or_interpret(
    words: &[OsString],
    spawn: impl Fn(&OsStr, &[OsString]) -> io::Result<Child>,
) -> io::Result<Child> {
    match spawn(&words[0], &words[1..]) {
        Err(error) if error.raw_os_error() == Some(libc::ENOEXEC) => {
            let mut arguments = words.to_vec();
            arguments[0] = locate(&words[0]).ok_or(error)?.into();
            spawn("/bin/sh".as_ref(), &arguments)
        }
        result => result,
    }
}

/// The file that `execvp` finds for `program`.
fn locate(program: &OsStr) -> Option<PathBuf> {
    if program.as_bytes().contains(&b'/') {
        return Some(program.into());
    }
    let folders = env::var_os("PATH").unwrap_or_else(|| DEFAULT_PATH.into());
    env::split_paths(&folders)
        .map(|folder| folder.join(program))
        .find(|file| is_executable(file))
}

fn is_executable(file: &Path) -> bool {
    // SAFETY: a pointer to a text that ends with NUL, and a number.
    let is_allowed = |name: CString| unsafe { libc::access(name.as_ptr(), libc::X_OK) == 0 };
    file.is_file() && CString::new(file.as_os_str().as_bytes()).is_ok_and(is_allowed)
}
