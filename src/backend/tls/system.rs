//! Where the system's roots are.
//!
//! The environment says so, and only a JavaScript thread may read that: glibc moves it while `process.env` is assigned to, and whoever reads it
//! on another thread then crashes.

use rustls_native_certs::{CertificateResult, load_certs_from_paths, load_native_certs};
use std::env;
use std::path::PathBuf;
use std::sync::OnceLock;

pub struct Places {
    file: Option<PathBuf>,
    folders: Vec<PathBuf>,
    /// `NODE_EXTRA_CA_CERTS`.
    pub extra: Option<PathBuf>,
}

/// The first call reads the environment.
pub fn places() -> &'static Places {
    static PLACES: OnceLock<Places> = OnceLock::new();
    PLACES.get_or_init(|| {
        let variable = |name| env::var_os(name).filter(|value| !value.is_empty());
        let folders = variable("SSL_CERT_DIR").map(|list| env::split_paths(&list).collect());
        let (file, folders) = match (variable("SSL_CERT_FILE"), folders) {
            #[cfg(all(unix, not(target_os = "macos")))]
            (None, None) => {
                let usual = openssl_probe::probe();
                (usual.cert_file, usual.cert_dir)
            }
            (file, folders) => (file.map(PathBuf::from), folders.unwrap_or_default()),
        };
        let extra = variable("NODE_EXTRA_CA_CERTS").map(PathBuf::from);
        Places { file, folders, extra }
    })
}

/// Reads the roots anew. macOS and Windows have a store of their own, and an environment that any thread may read.
pub fn load() -> CertificateResult {
    if cfg!(any(windows, target_os = "macos")) {
        return load_native_certs();
    }
    let Places { file, folders, .. } = places();
    let mut found = load_certs_from_paths(file.as_deref(), None);
    for folder in folders {
        let more = load_certs_from_paths(None, Some(folder));
        found.certs.extend(more.certs);
        found.errors.extend(more.errors);
    }
    found
}
