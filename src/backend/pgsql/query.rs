//! Who holds a lock and who waits for it, as far as PostgreSQL tells, and what our sessions call themselves for that.
//!
//! `pg_locks` knows modes and sessions, `pg_stat_activity` the names of the sessions' programs. Ours are `ipc-mutex <host> <pid>`, and
//! behind it, where a session was used for a request with a label, ` #<mark> <thread> <label>`. The mark says which lock that is about,
//! because a session may hold several. The server keeps 63 bytes of it all, in ASCII, so that a long label is cut.
//! What this process itself asked, it knows better.

use super::control::Control;
use super::key::Key;
use super::request::{Claim, Phase, Request, State};
use super::session::{Parameter, Session};
use super::sql;
use crate::backend::{Identity, Info, LockRequest, Snapshot, Snapshots};
use crate::core::mode::Mode;
use crate::error::Result;
use std::collections::{HashMap, HashSet};
use std::rc::Rc;
use std::sync::Arc;
use tokio_postgres::Row;
use tokio_postgres::types::Type;

type Requests = Vec<Rc<Request>>;

/// The process ids of the server's sessions that have the lock `key`; `None` is a prepared transaction.
pub async fn holders(control: &Control, key: Key) -> Result<Vec<Option<i32>>> {
    let rows = who(control, Some(key)).await?;
    let granted = rows.iter().filter(|row| row.try_get(2).unwrap_or(false));
    Ok(granted.map(|row| row.try_get(0).ok()).collect())
}

/// Who holds and who waits for the lock `key`, or for all locks.
async fn who(control: &Control, key: Option<Key>) -> Result<Vec<Row>> {
    let locator = key.map(Key::locator);
    let (class, object, sub) = (locator.map(|at| at.0), locator.map(|at| at.1), locator.map(|at| at.2));
    let parameters: [Parameter<'_>; 3] = [(&class, Type::INT8), (&object, Type::INT8), (&sub, Type::INT2)];
    control.ask(sql::who, &parameters).await
}

/// Asks the server about the `wanted` locks: it knows them by their keys, from which no name can be told. `ours` are this process's requests.
pub async fn query(
    control: &Control,
    wanted: Vec<(Arc<str>, Key)>,
    ours: Requests,
    identity: &Identity,
) -> Result<Snapshots> {
    let only = wanted.first().filter(|_| wanted.len() == 1).map(|(_, key)| *key);
    let rows = who(control, only).await?;
    let mut by_key: HashMap<(i64, i64, i16), Vec<&Row>> = HashMap::new();
    for row in &rows {
        let number = |column| row.try_get(column).unwrap_or_default();
        let locator = (number(5), number(6), row.try_get(7).unwrap_or_default());
        by_key.entry(locator).or_default().push(row);
    }
    let mut ours_by_key: HashMap<Key, Requests> = HashMap::new();
    for request in ours {
        ours_by_key.entry(request.key).or_default().push(request);
    }
    let snapshot = |(id, key): (_, Key)| {
        let rows = by_key.get(&key.locator()).map_or(&[][..], Vec::as_slice);
        (
            id,
            shown(rows, key, ours_by_key.get(&key).cloned().unwrap_or_default(), identity),
        )
    };
    Ok(wanted.into_iter().map(snapshot).collect())
}

/// What the server's rows about the lock `key` say, and what this process knows of its own requests.
fn shown(rows: &[&Row], key: Key, mut ours: Requests, identity: &Identity) -> Snapshot {
    // Several may stand at one session; among themselves they are shown in the order of their asking. Owners are numbered.
    ours.sort_by_key(|request| {
        let owner = &request.ask.owner.0;
        (request.ask.since, owner.len(), owner.clone())
    });
    let mut snapshot = Snapshot::default();
    let mut told: HashSet<*const Request> = HashSet::new();
    for row in rows {
        let pid: i32 = row.try_get(0).unwrap_or_default();
        let mode = if row.try_get(1).unwrap_or(false) {
            Mode::Shared
        } else {
            Mode::Exclusive
        };
        let granted: bool = row.try_get(2).unwrap_or(false);
        let known: Vec<_> = ours.iter().filter(|request| stands_at(request, pid, granted)).collect();
        let list = if granted {
            &mut snapshot.held
        } else {
            &mut snapshot.pending
        };
        if known.is_empty() {
            let since: Option<i64> = row.try_get(4).unwrap_or_default();
            list.push(Info {
                mode,
                since: since.and_then(|since| u64::try_from(since).ok()),
                ..read(row.try_get(3).unwrap_or_default(), key)
            });
        }
        for request in known {
            told.insert(Rc::as_ptr(request));
            list.push(describe(request, identity));
        }
    }
    // Those that wait in this process for a session are behind all that wait at the server.
    let waits = |request: &&Rc<Request>| request.claim().is_some_and(|claim| claim.state() == State::Waiting);
    let rest = ours
        .iter()
        .filter(waits)
        .filter(|request| !told.contains(&Rc::as_ptr(request)));
    snapshot.pending.extend(rest.map(|request| describe(request, identity)));
    snapshot
}

/// Whether the request is one of those whom the session with this process id stands for.
fn stands_at(request: &Request, pid: i32, granted: bool) -> bool {
    let stands = |claim: Rc<Claim>| {
        // The grant of one that waits may be on its way.
        let agrees = claim.state() == State::Waiting || (claim.state() == State::Held) == granted;
        agrees && claim.session().is_some_and(|session| session.id.pid == pid)
    };
    request.claim().is_some_and(stands)
}

fn describe(request: &Request, identity: &Identity) -> Info {
    Info {
        token: match request.phase() {
            Phase::Held(taken) => taken.token,
            _ => None,
        },
        since: Some(request.since.get()),
        ..Info::of(&request.ask, identity)
    }
}

/// The longest `application_name` that the server keeps.
const LENGTH: usize = 63;
/// The longest part of a host name; process id and the beginning of a label must fit as well.
const HOST: usize = 28;
const PACKAGE: &str = "ipc-mutex";

/// The name of a session that is used for nothing in particular.
pub fn plain(identity: &Identity) -> String {
    let host: String = identity
        .host
        .chars()
        .filter(char::is_ascii_graphic)
        .take(HOST)
        .collect();
    let host = if host.is_empty() { "-" } else { host.as_str() };
    format!("{PACKAGE} {host} {}", identity.pid)
}

/// The name of `session` while it is used for `request`, if that is to be another one: without a label it keeps its name, unless that
/// was given for this lock, for a former label must not be taken for this one's.
pub async fn rename(session: &Session, request: &Request, identity: &Identity) {
    let name = match noted(identity, request.key, &request.ask) {
        Some(name) => name,
        None if session.is_named_for(request.key) => plain(identity),
        None => return,
    };
    session.rename(request.key, name).await;
}

/// The name of a session that is used for `ask`, if there is a label to show.
fn noted(identity: &Identity, key: Key, ask: &LockRequest) -> Option<String> {
    let label: String = ask.label.as_ref()?.chars().filter(|c| matches!(c, ' '..='~')).collect();
    let mut name = format!("{} #{} {} {label}", plain(identity), mark(key), ask.thread);
    name.truncate(LENGTH);
    name.truncate(name.trim_end().len());
    Some(name)
}

/// Who goes by `name` and uses the lock `key`; nothing for any program's name that is not one of ours.
fn read(name: &str, key: Key) -> Info {
    let mut info = Info::default();
    let mut words = name.splitn(4, ' ');
    if let (Some(PACKAGE), Some(host), Some(Ok(pid))) = (words.next(), words.next(), words.next().map(str::parse)) {
        (info.host, info.pid) = (Some(host.to_owned()), Some(pid));
        let note = words.next().and_then(|note| note.strip_prefix('#'));
        let about = note.and_then(|note| note.strip_prefix(&mark(key))?.strip_prefix(' '));
        if let Some(about) = about {
            let (thread, label) = about.split_once(' ').unwrap_or((about, ""));
            info.thread = thread.parse().ok();
            info.label = Some(label.to_owned()).filter(|label| !label.is_empty());
        }
    }
    info
}

/// Four hexadecimal digits that tell the locks of one session apart.
fn mark(key: Key) -> String {
    let (class, object, _) = key.locator();
    let mixed = (class ^ object).cast_unsigned();
    format!("{:04x}", (mixed ^ mixed >> 16) & 0xffff)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::{Attempt, Owner};
    use crate::core::lease::LeaseConfig;
    use crate::core::mode::Mode;
    use crate::fuzz::fuzz;
    use std::time::Duration;

    fn ask(label: Option<&str>, thread: u32) -> LockRequest {
        let terms = LeaseConfig {
            ttl: Duration::from_secs(10),
            renew_every: Duration::from_secs(3),
        };
        LockRequest::new("foo".into(), Owner("o".into()), Mode::Exclusive, Attempt::Wait, terms).shown_as(
            label.map(Into::into),
            thread,
            0,
        )
    }

    fn identity(host: &str) -> Identity {
        Identity {
            host: host.into(),
            pid: 4711,
            instance: "0".into(),
        }
    }

    fn seen(name: &str, key: Key) -> (Option<String>, Option<u32>, Option<u32>, Option<String>) {
        let Info {
            host,
            pid,
            thread,
            label,
            ..
        } = read(name, key);
        (host, pid, thread, label)
    }

    fn who(thread: Option<u32>, label: Option<&str>) -> (Option<String>, Option<u32>, Option<u32>, Option<String>) {
        (Some("db-7".into()), Some(4711), thread, label.map(Into::into))
    }

    #[test]
    fn a_note_is_read_for_its_own_lock_only() {
        let (key, other) = (Key::Big(1), Key::Big(2));
        let name = noted(&identity("db-7"), key, &ask(Some("nightly report"), 3)).unwrap();
        assert_eq!(seen(&name, key), who(Some(3), Some("nightly report")));
        assert_eq!(seen(&name, other), who(None, None));
        let name = noted(&identity("db-7"), key, &ask(Some(""), 2)).unwrap();
        assert_eq!(seen(&name, key), who(Some(2), None));
        assert_eq!(noted(&identity("db-7"), key, &ask(None, 2)), None);
        assert_eq!(plain(&identity("db-7")), "ipc-mutex db-7 4711");
    }

    #[test]
    fn what_is_too_long_or_not_ascii_is_cut() {
        let key = Key::Pair(-1, 5);
        let name = noted(&identity(&"h".repeat(80)), key, &ask(Some(&"ä label ".repeat(20)), 0)).unwrap();
        assert!(name.len() <= LENGTH && name.is_ascii(), "{name}");
        let who = read(&name, key);
        assert_eq!((who.pid, who.thread), (Some(4711), Some(0)));
        assert!(who.label.unwrap().contains("label"));
    }

    #[test]
    fn whatever_a_program_is_called_its_name_is_read() {
        fuzz(include_str!("../../../tests/corpus/notes.txt"), 1000, |text| {
            read(&String::from_utf8_lossy(text), Key::Big(1));
        });
    }

    #[test]
    fn only_our_own_names_are_understood() {
        for foreign in [
            "",
            "psql",
            "ipc-mutex",
            "ipc-mutex 1.1.2",
            "ipc-mutex x y",
            "my ipc-mutex x 1",
        ] {
            assert_eq!(seen(foreign, Key::Big(1)), (None, None, None, None), "{foreign}");
        }
    }
}
