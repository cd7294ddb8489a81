//! Who holds a lock and who waits for it: the rows of `pg_locks`, completed by what this process knows of its own requests.
//!
//! A request of this process is listed as pending while its connection is still being opened.

use super::key::{Key, Keys, Locator};
use super::label;
use super::permit_keys::PermitKeys;
use crate::options::LockKey;
use ipc_mutex_backend::url::PAIR;
use ipc_mutex_backend::{Identity, Info, LockRequest, Snapshot, Snapshots};
use ipc_mutex_core::mode::{Mode, SEMAPHORE};
use std::collections::HashMap;
use std::rc::Rc;
use std::str::FromStr;
use std::sync::Arc;

/// A row of [`super::sql::who`].
pub struct LockRow {
    /// The server's process. A prepared transaction has none.
    pub pid: Option<i32>,
    pub is_granted: bool,
    mode: Mode,
    application: String,
    since: Option<u64>,
    session_since: Option<u64>,
    locator: Locator,
}

impl LockRow {
    /// An unknown mode or state counts as an exclusive hold.
    pub fn read<'a>(column: impl Fn(usize) -> Option<&'a str>) -> Self {
        fn number<T: FromStr>(text: Option<&str>) -> Option<T> {
            text?.parse().ok()
        }
        Self {
            pid: number(column(0)),
            mode: match column(1) {
                Some("ShareLock") => Mode::Shared,
                _ => Mode::Exclusive,
            },
            is_granted: column(2) != Some("false"),
            application: column(3).unwrap_or_default().to_owned(),
            since: number(column(4)),
            session_since: number(column(8)),
            locator: (
                number(column(5)).unwrap_or_default(),
                number(column(6)).unwrap_or_default(),
                number(column(7)).unwrap_or_default(),
            ),
        }
    }
}

/// A request of this process that holds or waits for one key.
pub struct OwnRequest {
    pub request: Rc<LockRequest>,
    pub key: Key,
    /// The server's process that holds or waits for the request. A request that polls has none.
    pub pid: Option<i32>,
    pub is_waiting: bool,
    pub token: Option<u64>,
    /// When the request was made or granted, in milliseconds since 1970.
    pub since: u64,
}

/// The locks that a query is about. The server knows only their keys.
pub struct Wanted(Vec<(Arc<str>, Keys)>);

impl Wanted {
    pub fn one(id: Arc<str>, width: LockKey) -> Self {
        Self(vec![(id.clone(), Keys::of(&id, width))])
    }

    /// The locks with these `ids`. Leaves out the ids that begin with [`PAIR`]: they spell out a key, and are no names.
    pub fn named(ids: impl IntoIterator<Item = Arc<str>>, width: LockKey) -> Self {
        let names = ids.into_iter().filter(|id| !id.starts_with(PAIR));
        Self(names.map(|id| (id.clone(), Keys::of(&id, width))).collect())
    }

    /// Each id with its keys.
    pub fn locks(&self) -> impl Iterator<Item = (&str, Keys)> {
        self.0.iter().map(|(id, keys)| (&**id, *keys))
    }

    /// The key, if there is only one.
    pub fn only_key(&self) -> Option<Key> {
        match self.0[..] {
            [(ref id, Keys { first, second: None })] if !id.starts_with(SEMAPHORE) => Some(first),
            _ => None,
        }
    }
}

/// The server's locks at one moment.
pub struct LockTable<'a> {
    identity: &'a Identity,
    rows: HashMap<Locator, Vec<LockRow>>,
    own: HashMap<Key, Vec<OwnRequest>>,
}

impl<'a> LockTable<'a> {
    pub fn new(rows: Vec<LockRow>, mut own: Vec<OwnRequest>, identity: &'a Identity) -> Self {
        // Requests that share a session are shown in the order of their calls. An owner contains a counter, which orders the calls of one millisecond.
        own.sort_by_key(|OwnRequest { request, .. }| (request.since, request.owner.0.len(), request.owner.clone()));
        let mut table = Self {
            identity,
            rows: HashMap::new(),
            own: HashMap::new(),
        };
        for row in rows {
            table.rows.entry(row.locator).or_default().push(row);
        }
        for request in own {
            table.own.entry(request.key).or_default().push(request);
        }
        table
    }

    pub fn snapshots(&self, wanted: Wanted) -> Snapshots {
        let snapshot = |id: &str, Keys { first, second }| match second {
            _ if id.starts_with(SEMAPHORE) => self.semaphore(PermitKeys::of(id)),
            Some(second) => merged(self.snapshot(first), self.snapshot(second)),
            None => self.snapshot(first),
        };
        wanted
            .0
            .into_iter()
            .map(|(id, keys)| (id.clone(), snapshot(&id, keys)))
            .collect()
    }

    /// The holders and waiters of a semaphore. The server does not know the weights of waiters, so those of other processes are shown as shared.
    fn semaphore(&self, keys: PermitKeys) -> Snapshot {
        let mut held = Vec::new();
        for (badge, permits) in self.rows.keys().filter_map(|locator| keys.read_badge(*locator)) {
            let mode = Mode::Permits(permits);
            held.extend(self.snapshot(badge).held.into_iter().map(|info| Info { mode, ..info }));
        }
        held.sort_by_key(|info| (info.token, info.pid));
        let turnstile = self.snapshot(keys.turnstile());
        let mut pending = [turnstile.held, turnstile.pending].concat();
        for info in &mut pending {
            info.mode = info.mode.permits().map_or(Mode::Shared, Mode::Permits);
        }
        Snapshot { held, pending }
    }

    fn snapshot(&self, key: Key) -> Snapshot {
        let mut snapshot = Snapshot::default();
        let mut unlisted: Vec<_> = self.own.get(&key).into_iter().flatten().collect();
        for row in self.rows.get(&key.locator()).into_iter().flatten() {
            // A waiter of this process also matches a granted row, because the server's answer may still be on its way.
            let is_row =
                |own: &mut &OwnRequest| own.pid.is_some() && own.pid == row.pid && (own.is_waiting || row.is_granted);
            let mut infos: Vec<_> = unlisted.extract_if(.., is_row).map(|own| self.describe(own)).collect();
            if infos.is_empty() {
                infos.push(Info {
                    mode: row.mode,
                    since: row.since,
                    session_since: row.session_since,
                    ..label::read(&row.application, key)
                });
            }
            match row.is_granted {
                true => snapshot.held.extend(infos),
                false => snapshot.pending.extend(infos),
            }
        }
        // Waiters without a session are behind all that wait at the server.
        let polling = unlisted.into_iter().filter(|own| own.is_waiting);
        snapshot.pending.extend(polling.map(|own| self.describe(own)));
        snapshot
    }

    fn describe(&self, own: &OwnRequest) -> Info {
        Info {
            token: own.token,
            since: Some(own.since),
            ..Info::of(&own.request, self.identity)
        }
    }
}

/// Merges the snapshots of a lock's two keys (`lock_key=both`). A request holds the first key while it waits for or holds the second, and is shown once.
fn merged(mut first: Snapshot, mut second: Snapshot) -> Snapshot {
    for info in second.held.iter_mut().chain(&mut second.pending) {
        let host = info.host.as_deref().unwrap_or_default();
        let candidates = first.held.iter().enumerate().filter(|(_, other)| {
            (other.pid, other.mode) == (info.pid, info.mode)
                && label::is_same_host(host, other.host.as_deref().unwrap_or_default())
        });
        // A long host name may be cut in a session's name, and then matches other hosts with the same start. So an equal spelling is preferred.
        if let Some((at, _)) = candidates.min_by_key(|(_, other)| other.host != info.host) {
            let same = first.held.remove(at);
            // A session's name may show the label for only one of the two keys, so the label is taken from the first if the second lacks it.
            if info.thread.is_none() {
                (info.thread, info.label) = (same.thread, same.label);
            }
        }
    }
    second.held.append(&mut first.held);
    second.pending.append(&mut first.pending);
    second
}
