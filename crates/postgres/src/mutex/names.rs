//! The names that a process has used lately: their keys, and which of them share a 32-bit key.

use super::key::{Key, Keys};
use crate::client::login::Login;
use crate::options::Options;
use ipc_mutex_backend::url::shown;
use ipc_mutex_core::error::{Error, Kind};
use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;

/// How many names are remembered besides those in use. A remembered name is not hashed again, and hashing is a twentieth of the work for a request.
const RECENT: usize = 1000;

#[derive(Default)]
pub struct Names(RefCell<Memory>);

#[derive(Default)]
struct Memory {
    keys: HashMap<Arc<str>, Keys>,
    /// The ids that have each 32-bit key.
    ids: HashMap<Key, Vec<Arc<str>>>,
}

impl Names {
    /// The keys of a lock. If another name has the same key, warns, and also returns the error that a timeout of the request gets as its `cause`.
    pub fn look_up(&self, id: &Arc<str>, login: &Login) -> (Keys, Option<Error>) {
        let Memory { keys, ids } = &mut *self.0.borrow_mut();
        if keys.len() >= RECENT + ids.len() / 2 {
            keys.clear();
            // Requests and mutexes share the `Arc` of their id, so an id with another reference is still in use.
            ids.retain(|_, same| same.iter().any(|id| Arc::strong_count(id) > 1));
        }
        let found = *keys
            .entry(id.clone())
            .or_insert_with(|| Keys::of(id, Options::of(&login.options).lock_key));
        let Key::Big(_) = found.first else {
            return (found, None);
        };
        let same = ids.entry(found.first).or_default();
        same.retain(|other| shown(other) != shown(id));
        let collision = same.last().map(|other| {
            let (one, other) = (shown(other).min(shown(id)), shown(other).max(shown(id)));
            let message = format!("locks \"{one}\" and \"{other}\" share a 32-bit key on PostgreSQL and exclude each other: see lock_key=64");
            login.context.warn("KEY_COLLISION", message.clone());
            Error::new(Kind::Server, message)
        });
        same.push(id.clone());
        (found, collision)
    }
}
