//! The options that only Kubernetes has.

use ipc_mutex_backend::options::StoreOptions;
use ipc_mutex_backend::secret::Secret;
use std::hash::{Hash, Hasher};
use std::path::PathBuf;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Options {
    pub namespace: Option<String>,
    pub context: Option<String>,
    /// The folder of the pod's service account, if it is not the usual one.
    pub service_account: Option<PathBuf>,
    /// The API server's URL, as the variables of a pod give it.
    pub pod_server: Option<String>,
    pub kubeconfigs: Vec<PathBuf>,
    pub environment: Environment,
}

impl StoreOptions for Options {
    const DEFAULT: &'static Self = &Self {
        namespace: None,
        context: None,
        service_account: None,
        pod_server: None,
        kubeconfigs: Vec::new(),
        environment: Environment(Vec::new()),
    };
}

/// The environment variables for an exec plugin. Any two values compare as equal: mutexes share a client only if their options are equal,
/// so a change to `process.env` would otherwise open a second client.
#[derive(Debug, Clone, Eq)]
pub struct Environment(pub Vec<(String, Secret)>);

impl PartialEq for Environment {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Hash for Environment {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

/// What [`is_namespace`] accepts, for messages.
pub const NAMESPACE: &str = "up to 63 lower-case letters, digits and hyphens";

pub fn is_namespace(text: &str) -> bool {
    (1..=63).contains(&text.len())
        && text
            .bytes()
            .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
}
