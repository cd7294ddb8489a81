//! All that the other crates know of a store.

use super::{Backend, Context};
use crate::schema::Schema;
use crate::url::{Scheme, Server};
use futures_util::future::LocalBoxFuture;
use ipc_mutex_core::error::Result;
use std::rc::Rc;
use std::time::Duration;

type Connecting<'a> = LocalBoxFuture<'a, Result<Rc<dyn Backend>>>;
type OtherUrls = fn(&Server, &str) -> Vec<OtherUrl>;

/// One store. Each declares its own, and `crates/runtime/src/stores.rs` lists them.
pub struct Descriptor {
    pub scheme: &'static Scheme,
    pub capabilities: fn(&Server) -> Capabilities,
    pub connect: fn(&Server, Context) -> Connecting<'_>,
}

/// What callers must know of a server before it is connected. The default describes a server that knows locks by their ids, and has no limits.
#[derive(Default)]
pub struct Capabilities {
    /// If the server knows locks only by numbers, as with advisory locks: gives the number for an id. Ids that get the same number are the same lock.
    pub order_key: Option<fn(&Server, &str) -> u64>,
    /// Whether a lock takes two numeric keys at the server, one after the other, as with PostgreSQL's 32-bit and 64-bit advisory keys together.
    pub has_two_keys: bool,
    /// Whether a new primary may withhold grants for a grace period.
    pub has_grace: bool,
    /// Whether a restart can lose holds, and the server may grant again before their leases have ended. Holders must then reconnect at once.
    pub forgets_holds: bool,
    /// Whether the store asks DNS itself, and so reads [`crate::url::Variables::name_servers`].
    pub needs_name_servers: bool,
    /// Whether polling burdens the server, because a read of a record is a write there, or a request to a control plane.
    pub has_costly_reads: bool,
    /// How many locks a process can hold at a time.
    pub max_holds: Option<usize>,
    /// How long the first login may take on top of `connect_timeout`.
    pub login_time: Duration,
    /// If the store needs a table: its SQL.
    pub schema: Option<fn(&Server) -> Schema>,
    /// If the server has several kinds of lock that do not exclude each other: the other kinds, for a URL as the user wrote it.
    pub other_urls: Option<OtherUrls>,
    /// If a URL can name a schema that does not separate locks: gives the table that all schemas share, for such a URL as the user wrote it.
    pub shared_table: Option<fn(&str) -> Option<&'static str>>,
}

/// A URL for the same server, under which the same names are other locks.
pub struct OtherUrl {
    /// Where this URL keeps its locks, in words that complete the message "the lock is held ...". An example is "in the table of locks".
    pub place: &'static str,
    /// The URL as the user would write it, with `***` for what may be secret.
    pub shown: String,
    /// The URL by which to query these locks. It may ask for another kind of connection than `shown`, one that suits a query better.
    pub url: String,
}
