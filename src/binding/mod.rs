//! The Node.js addon: the only module that knows Node-API.
//!
//! A function is `#[napi]`, unless it runs for each lock: those are [`raw`] callbacks, which cost a third. `scripts/declarations.mjs`
//! generates the declarations of the former, and `lib/addon/native.d.ts` declares the latter.
//!
//! A missing result is `Either<T, Undefined>`. An `Option` would become `null`, which other copies of the package do not expect; see [`copies`].
//!
//! JavaScript numbers its calls itself; whatever is answered later comes back through the environment's [`inbox`] under the same number.
//! The JavaScript side of each function is in `lib/`.

#[cfg(unix)]
mod child;
mod cluster;
mod codes;
mod copies;
mod cron;
mod digest;
mod environment;
mod event;
mod failure;
mod guard;
mod inbox;
#[cfg(windows)]
mod job;
mod lane;
#[cfg(unix)]
mod lock_file;
mod losses;
#[cfg(any(target_os = "linux", target_os = "macos", windows))]
mod machine;
#[cfg(not(any(target_os = "linux", target_os = "macos", windows)))]
#[path = "machine_elsewhere.rs"]
mod machine;
mod marks;
#[cfg(any(target_os = "linux", target_os = "macos", windows))]
mod memberships;
mod operator;
mod parse;
mod questions;
mod random;
mod raw;
mod record_json;
mod remote;
mod reservations;
mod storage;
mod table;
mod thread;
#[cfg(any(target_os = "linux", target_os = "macos", windows))]
mod wakeup;

use napi::bindgen_prelude::{Object, retain_current_module_for_unload_safety};
use napi::{Env, JsValue};
use napi_derive::napi;
use raw::Export;

/// The raw functions, by the names that JavaScript uses.
const RAW_FUNCTIONS: &[&[Export]] = &[
    thread::RAW_FUNCTIONS,
    table::RAW_FUNCTIONS,
    cluster::RAW_FUNCTIONS,
    machine::RAW_FUNCTIONS,
    remote::RAW_FUNCTIONS,
    lane::RAW_FUNCTIONS,
];

/// Adds the raw functions to the addon's exports.
#[napi(module_exports)]
pub fn exports(exports: Object, env: Env) -> napi::Result<()> {
    retain_current_module_for_unload_safety();
    for (name, callback) in RAW_FUNCTIONS.iter().copied().flatten() {
        // SAFETY: both handles are of the running call's environment.
        unsafe { raw::define(env.raw(), exports.raw(), name, *callback)? };
    }
    Ok(())
}
