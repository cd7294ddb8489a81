//! Errors that a function returns as data. JavaScript makes the `MutexError`, in the caller's realm.

use ipc_mutex_core::error::{Error, Result};
use napi::Either;
use napi_derive::napi;

/// The parts of a `MutexError`.
#[napi(object, object_from_js = false)]
pub struct Failure {
    pub code: String,
    pub message: String,
    pub cause: Option<String>,
    pub condition: Option<String>,
}

impl From<&Error> for Failure {
    fn from(error: &Error) -> Self {
        Self {
            code: error.kind.code().to_owned(),
            message: error.message.to_string(),
            cause: error.cause.as_deref().map(str::to_owned),
            condition: error.condition.map(|condition| condition.name().to_owned()),
        }
    }
}

pub fn or_failure<T>(result: Result<T>) -> Either<T, Failure> {
    result.map_or_else(|error| Either::B(Failure::from(&error)), Either::A)
}
