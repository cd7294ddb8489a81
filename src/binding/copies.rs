//! Other copies of this addon in the process: a program may have the package twice, and each has a lock table of its own.

use super::guard;
use ipc_mutex_local::addon_file::is_copy;
use napi::bindgen_prelude::{Either, Undefined};
use napi_derive::napi;

/// Copies with the same number share the addon that was loaded first, whatever their versions. So a release that changes the interface
/// raises the number, and JavaScript never checks for a function. `checkProtocol` in `lib/addon/` expects the number.
/// `scripts/protocol.mjs` records the functions and codes of this number.
const PROTOCOL: i32 = 7;

/// See `PROTOCOL` in `src/binding/copies.rs`.
#[napi]
pub fn protocol() -> guard::Result<i32> {
    guard::run(|| PROTOCOL)
}

/// The file of the copy that was loaded into this process before this one; undefined if this is the first, and where
/// the operating system does not tell.
#[napi]
pub fn first_copy() -> guard::Result<Either<String, Undefined>> {
    guard::run(|| first_file().into())
}

fn first_file() -> Option<String> {
    let own = own_file()?;
    loaded()
        .into_iter()
        .find(|path| is_copy(path))
        .filter(|path| *path != own)
}

#[cfg(unix)]
fn own_file() -> Option<String> {
    // SAFETY: all zeros are a valid `Dl_info`, which the call fills; its name is a C string of the loader that stays while this code is loaded.
    unsafe {
        let mut info: libc::Dl_info = std::mem::zeroed();
        let here = own_file as fn() -> Option<String> as *const std::ffi::c_void;
        (libc::dladdr(here, &raw mut info) != 0 && !info.dli_fname.is_null())
            .then(|| std::ffi::CStr::from_ptr(info.dli_fname).to_string_lossy().into_owned())
    }
}

/// The files of all libraries of the process, in the order in which they were loaded.
#[cfg(target_os = "linux")]
fn loaded() -> Vec<String> {
    unsafe extern "C" fn add(info: *mut libc::dl_phdr_info, _size: usize, into: *mut std::ffi::c_void) -> i32 {
        // SAFETY: the loader gives a record with a C string, and passes on the list that `loaded` gave it.
        unsafe {
            let name = (*info).dlpi_name;
            if !name.is_null() {
                let name = std::ffi::CStr::from_ptr(name).to_string_lossy().into_owned();
                (*into.cast::<Vec<String>>()).push(name);
            }
        }
        0
    }
    let mut found: Vec<String> = Vec::new();
    // SAFETY: the list outlives the call, which uses it on this thread only.
    unsafe { libc::dl_iterate_phdr(Some(add), (&raw mut found).cast()) };
    found
}

#[cfg(all(unix, not(target_os = "linux")))]
fn loaded() -> Vec<String> {
    #[cfg(target_os = "macos")]
    #[allow(deprecated, reason = "a package more for two functions")]
    // SAFETY: the loader gives C strings that stay while the library is loaded, or null for a number that is none.
    unsafe {
        (0..libc::_dyld_image_count())
            .map(|number| libc::_dyld_get_image_name(number))
            .filter(|name| !name.is_null())
            .map(|name| std::ffi::CStr::from_ptr(name).to_string_lossy().into_owned())
            .collect()
    }
    #[cfg(not(target_os = "macos"))]
    Vec::new()
}

#[cfg(windows)]
use windows::{loaded, own_file};

#[cfg(windows)]
mod windows {
    use std::ptr;
    use windows_sys::Win32::Foundation::HMODULE;
    use windows_sys::Win32::System::LibraryLoader::{
        GET_MODULE_HANDLE_EX_FLAG_FROM_ADDRESS, GET_MODULE_HANDLE_EX_FLAG_UNCHANGED_REFCOUNT, GetModuleFileNameW,
        GetModuleHandleExW,
    };
    use windows_sys::Win32::System::ProcessStatus::K32EnumProcessModules;
    use windows_sys::Win32::System::Threading::GetCurrentProcess;

    pub fn own_file() -> Option<String> {
        let flags = GET_MODULE_HANDLE_EX_FLAG_FROM_ADDRESS | GET_MODULE_HANDLE_EX_FLAG_UNCHANGED_REFCOUNT;
        let here = own_file as fn() -> Option<String> as *const u16;
        let mut module = ptr::null_mut();
        // SAFETY: with these flags, an address within a library takes the place of its name.
        (unsafe { GetModuleHandleExW(flags, here, &mut module) } != 0).then(|| file_of(module))
    }

    /// The files of all libraries of the process, in the order in which they were loaded.
    pub fn loaded() -> Vec<String> {
        let mut modules = [ptr::null_mut(); 1024];
        let mut bytes = 0;
        // SAFETY: a list with its size, and a place for the size that would be needed.
        let is_done = unsafe {
            let size = size_of_val(&modules) as u32;
            K32EnumProcessModules(GetCurrentProcess(), modules.as_mut_ptr(), size, &mut bytes) != 0
        };
        let count = if is_done {
            bytes as usize / size_of::<HMODULE>()
        } else {
            0
        };
        modules.into_iter().take(count).map(file_of).collect()
    }

    fn file_of(module: HMODULE) -> String {
        let mut text = [0; 4096];
        // SAFETY: a buffer with its size; the module stays loaded, or its name is empty.
        let length = unsafe { GetModuleFileNameW(module, text.as_mut_ptr(), text.len() as u32) };
        String::from_utf16_lossy(&text[..length as usize])
    }
}
