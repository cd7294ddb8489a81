//! The default owners of reservations.

use super::guard;
use ipc_mutex_runtime::random_word;
use napi_derive::napi;

/// A version 4 UUID of two [`random_word`]s. The generator of Node.js repeats itself in processes that were restored from one memory image.
#[napi]
pub fn random_uuid() -> guard::Result<String> {
    guard::run(|| {
        let bits = u128::from(random_word()) << 64 | u128::from(random_word());
        uuid::Builder::from_random_bytes(bits.to_be_bytes())
            .into_uuid()
            .to_string()
    })
}
