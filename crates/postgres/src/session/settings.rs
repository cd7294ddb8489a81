//! What a session sets for itself. The server gives up a silent client later than the client gives up its holds, which is after `ttl`.
//!
//! From version 14, the server checks a waiting client twice a second, or once a minute with `log_lock_waits`. Older servers and those on Windows
//! notice a dead waiter only at its grant, and a dead writer holds back later readers until then. A server on Windows also logs three errors when a
//! process first connects. Before version 14, a dead client behind a proxy stays unnoticed for as long as the proxy acknowledges.

use super::group::Purpose;
use std::time::Duration;

pub type Setting = (&'static str, String);

/// After how many seconds the server may end a silent holder.
pub fn silence(ttl: Duration) -> u128 {
    ttl.as_millis().div_ceil(1000) + 1
}

/// Without these, a role's own settings could end a wait or a hold.
pub fn required(ttl: Duration, purpose: Purpose) -> Vec<Setting> {
    // A proxy may acknowledge what a dead client never sees, so a session with locks also ends when it receives no statement.
    let (idle, blocked) = match purpose {
        // Heartbeats wait behind a statement that finds a catalog locked.
        Purpose::Main => (silence(ttl) * 1000, ttl.as_millis().div_ceil(50)),
        // The timeout restarts a wait that no process has restarted.
        Purpose::Wait => (silence(ttl) * 1000, 30_000),
        Purpose::Service => (0, 30_000),
    };
    vec![
        // Otherwise the restart of a wait, or a refused setting, would end the session.
        ("exit_on_error", "off".to_owned()),
        ("lock_timeout", blocked.to_string()),
        ("idle_session_timeout", idle.to_string()),
        ("idle_in_transaction_session_timeout", "0".to_owned()),
        ("transaction_timeout", "0".to_owned()),
        ("default_transaction_isolation", "read committed".to_owned()),
    ]
}

/// These make things faster, and a server may refuse them: on Windows, it cannot check a client's connection.
pub fn optional(ttl: Duration, purpose: Purpose, logs_lock_waits: bool) -> Vec<Setting> {
    let silence = silence(ttl);
    let check = match purpose {
        // A restart of the waits must outlast its client: cut off, it would leave the queues out of order.
        Purpose::Service => 0,
        // The server logs a wait again at each check.
        Purpose::Wait if logs_lock_waits => 60_000,
        Purpose::Wait | Purpose::Main => 500,
    };
    vec![
        // With a planner switch of the role off, every statement looks costly enough to be compiled, for a second.
        ("jit", "off".to_owned()),
        // Otherwise the server plans a statement anew for each short array of keys.
        ("plan_cache_mode", "force_generic_plan".to_owned()),
        ("default_transaction_deferrable", "off".to_owned()),
        ("tcp_keepalives_idle", silence.to_string()),
        ("tcp_keepalives_interval", (silence / 5).clamp(1, 10).to_string()),
        ("tcp_keepalives_count", "3".to_owned()),
        ("tcp_user_timeout", (silence * 1000).to_string()),
        ("client_connection_check_interval", check.to_string()),
    ]
}

/// Makes those of the `settings` that the server's version has.
/// Users that Vault makes are often set to become their application's role, which may neither see nor end their sessions.
pub fn statement(settings: &[Setting]) -> String {
    format!("SET statement_timeout = 0; SET ROLE NONE; {}", select(settings))
}

/// As [`statement`], but without any effect in a session that does not have the process id `pid`.
pub fn statement_for(pid: i32, settings: &[Setting]) -> String {
    let first = [("statement_timeout", "0".to_owned()), ("role", "none".to_owned())];
    let select = select(&[&first, settings].concat());
    format!("{select} AND pg_catalog.pg_backend_pid() = {pid}")
}

fn select(settings: &[Setting]) -> String {
    let values: Vec<_> = settings
        .iter()
        .map(|(name, value)| format!("('{name}','{value}')"))
        .collect();
    format!(
        "SELECT pg_catalog.set_config(v.name, v.value, false) FROM (VALUES {}) v(name, value) \
         WHERE pg_catalog.current_setting(v.name, true) IS NOT NULL",
        values.join(",")
    )
}
