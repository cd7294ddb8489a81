//! Turns a panic into the JavaScript error `ERR_INTERNAL`. A panic that reached Node-API would abort the process.
//!
//! The body of every `#[napi]` function is one call of [`run`]. `#[napi(catch_unwind)]` would throw the code `GenericFailure` instead.

use std::panic::{AssertUnwindSafe, catch_unwind};

/// The error's status is the `code` that JavaScript sees. The alias must be called `Result`, because `#[napi]` recognizes a result type by that name.
pub type Result<T> = napi::Result<T, &'static str>;

#[inline]
pub fn run<T>(body: impl FnOnce() -> T) -> Result<T> {
    catch_unwind(AssertUnwindSafe(body)).map_err(|_| internal_error())
}

#[cold]
fn internal_error() -> napi::Error<&'static str> {
    napi::Error::new("ERR_INTERNAL", "ipc-mutex: internal error, please report it")
}
