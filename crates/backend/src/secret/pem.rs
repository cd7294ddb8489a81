//! Certificates and keys that an application has as text. A URL names such a text in place of a file, so neither URLs nor options contain it.

use super::Secret;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::path::Path;

/// The registered texts, by name. Any later connection may need a text, so each stays until the process ends.
static TEXTS: Mutex<BTreeMap<String, Secret>> = Mutex::new(BTreeMap::new());

/// Returns the name that stands for `pem` as `ca`, `crt` or `key`. Equal texts have one name, so their managers share connections.
pub fn register(pem: String) -> String {
    let digest = Sha256::digest(&pem);
    let number = digest.iter().fold(0, |number, &byte| (number << 8) | u128::from(byte));
    let name = format!("pem-text-{number:032x}");
    TEXTS.lock().insert(name.clone(), Secret::new(pem));
    name
}

/// The text that was registered under the name `path`. `None` means that `path` names a file.
pub fn find(path: &Path) -> Option<Secret> {
    TEXTS.lock().get(path.to_str()?).cloned()
}
