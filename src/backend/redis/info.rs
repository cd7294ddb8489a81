//! What the server keeps about a holder or waiter for [`query`](crate::backend::Backend::query), and how it is read back.

use super::answer::{text, token};
use super::legacy;
use crate::backend::{Identity, Info, LockRequest, Snapshot};
use crate::core::mode::Mode;
use redis::Value;

/// The letter that stands for a mode in scripts and entries.
pub(super) fn letter(mode: Mode) -> &'static str {
    match mode {
        Mode::Exclusive => "x",
        Mode::Shared => "s",
    }
}

/// The JSON text that tells who asks: read by whoever wants to know, never used to decide anything.
pub(super) fn write(ask: &LockRequest, identity: &Identity) -> String {
    // Text and numbers are always JSON; an empty text would only mean that less is shown.
    serde_json::to_string(&Info::of(ask, identity)).unwrap_or_default()
}

/// The answer of `query.lua`.
pub(super) fn read(value: &Value) -> Option<Snapshot> {
    let [main, readers, waiters] = value.as_sequence()? else {
        return None;
    };
    let mut held: Vec<Info> = readers.as_sequence()?.iter().filter_map(entry).collect();
    held.extend(match (main, text(main)) {
        // Another program's bytes keep everybody out, as a holder does.
        (Value::BulkString(_), None) => Some(Info::default()),
        (_, main) => exclusive(main?),
    });
    let waiter = |value| entry(value).map(|info| Info { token: None, ..info });
    let pending = waiters.as_sequence()?.iter().filter_map(waiter).collect();
    Some(Snapshot { held, pending })
}

/// `<mode> <fenced> <ttl> <channel> <token> <info>`
fn entry(value: &Value) -> Option<Info> {
    let words: Vec<&str> = text(value)?.splitn(6, ' ').collect();
    let [mode, _, _, _, minted, about] = words.as_slice() else {
        return None;
    };
    let mode = if *mode == "s" { Mode::Shared } else { Mode::Exclusive };
    Some(info(mode, token(minted).flatten(), about))
}

/// Who holds the lock according to the main key: one of ours, nobody or the readers (none), or a 1.1.2 process.
fn exclusive(main: &str) -> Option<Info> {
    let mut words = main.splitn(4, ' ');
    match words.next() {
        None | Some("" | "ipc-mutex:s") => None,
        Some("ipc-mutex:x") => {
            let _owner = words.next()?;
            let minted = token(words.next()?).flatten();
            Some(info(Mode::Exclusive, minted, words.next()?))
        }
        Some(stamp) => Some(legacy::holder(stamp)),
    }
}

fn info(mode: Mode, token: Option<u64>, about: &str) -> Info {
    let about = serde_json::from_str(about).unwrap_or_default();
    Info { mode, token, ..about }
}
