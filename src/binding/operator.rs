//! What the command-line tool needs to know of a store without connecting to it.

use super::guard;
use ipc_mutex_backend::url::{Server, Target};
use ipc_mutex_runtime::stores;
use napi_derive::napi;

/// A URL for the same server, under which the same names are other locks.
#[napi(object, object_from_js = false)]
pub struct OtherUrl {
    /// Describes this kind of lock in a message, in words that continue "the lock is held".
    pub place: String,
    /// For people: without secrets.
    pub shown: String,
    /// The URL with which a command queries these locks.
    pub url: String,
}

/// The SQL for the table that the lock at `url` needs, if any. `variables` has the values of the environment variables that the URL's target lists.
#[napi]
pub fn table_schema(url: String, variables: String) -> guard::Result<Option<String>> {
    guard::run(|| {
        let mut server = server_of(&url)?;
        server.complete(&variables);
        Some(stores::capabilities(&server).schema?(&server).script())
    })
}

/// The other kinds of lock at the server of the lock `url`, which the user wrote as `given`.
#[napi]
pub fn other_urls(url: String, given: String) -> guard::Result<Vec<OtherUrl>> {
    guard::run(|| {
        let others =
            server_of(&url).and_then(|server| Some(stores::capabilities(&server).other_urls?(&server, &given)));
        let described = others.into_iter().flatten().map(|other| OtherUrl {
            place: other.place.to_owned(),
            shown: other.shown,
            url: other.url,
        });
        described.collect()
    })
}

fn server_of(url: &str) -> Option<Server> {
    match stores::parse(url).ok()?.target {
        Target::Remote(remote) => Some(remote.server),
        Target::Spm { .. } | Target::Mpm { .. } | Target::Lpm { .. } => None,
    }
}
