//! The statements that set up, recognize and end sessions.

use crate::client::fault::SHARED_SESSION;

/// How a wait begins, by which others recognise it in `pg_stat_activity`.
pub const WAIT: &str = "DO $$/* ipc-mutex waits for a lock ";

/// The sessions `s` with the process ids `$1`, started at `$2` on a server started at `$3` (microseconds since 1970), with the [markers](mark) `$4`, and
/// what they do, `a`. The start of a session of another user is not shown, which `credentials` may have named for it: it passes for the one that is asked for.
/// Each waiting process asks this with every heartbeat, and `pg_stat_activity` would make a row for every session of the server.
const SESSIONS: &str = "ROWS FROM (pg_catalog.unnest($1), pg_catalog.unnest($2), pg_catalog.unnest($3), pg_catalog.unnest($4)) \
     WITH ORDINALITY s(pid, started, server, marker, place) \
     JOIN LATERAL pg_catalog.pg_stat_get_activity(s.pid) a ON a.pid = s.pid \
     AND COALESCE((EXTRACT(epoch FROM a.backend_start) * 1000000)::bigint = s.started, true) \
     AND (EXTRACT(epoch FROM pg_catalog.pg_postmaster_start_time()) * 1000000)::bigint = s.server";

/// One of the [`SESSIONS`] behind a pooler is ours only while it has its marker. That is asked of the lock itself: `pg_locks` is older.
fn is_ours() -> String {
    format!("(s.marker IS NULL OR NOT pg_catalog.pg_try_advisory_xact_lock({MARKERS}, s.marker))")
}

/// Those of the [`SESSIONS`] that execute something, and do not wait for their client in the middle of it. The state of another user's session is not
/// shown, but the lock that each transaction has on itself is.
pub fn at_work() -> String {
    format!(
        "SELECT s.place FROM {SESSIONS} WHERE a.wait_event_type IS DISTINCT FROM 'Client' AND {} \
         AND (a.state = 'active' OR a.pid IN (SELECT l.pid FROM pg_catalog.pg_locks l WHERE l.locktype = 'virtualxid'))",
        is_ours()
    )
}

/// Whether commits wait for a standby. A session takes in a reload of this setting between two messages, never during one.
pub const HAS_SYNCHRONOUS_STANDBY: &str =
    "COALESCE(pg_catalog.current_setting('synchronous_standby_names', true), '') <> ''";

/// Gives the session another name.
pub const RENAME: &str = "SELECT pg_catalog.set_config('application_name', $1, false)";

/// The first half of the key of each [marker](mark). The second half of a marker is never negative.
pub const MARKERS: i32 = 1_768_973_102;

const MARKER: &str = "pg_catalog.current_setting('ipc_mutex.marker', true)";

/// A clause that makes its statement fail unless `condition` holds.
fn unless(condition: &str) -> String {
    format!(" WHERE CAST(CASE WHEN {condition} THEN 't' ELSE '{SHARED_SESSION}' END AS boolean)")
}

/// Follows the [settings](super::settings) behind a pooler, and marks the session as ours, unless it is another client's. The marker is a lock, so other sessions
/// see it, and the pooler releases it with our other locks before the next client gets the session. It is a setting as well, for the [`guard`].
pub fn mark(pid: i32, marker: i32) -> String {
    let is_free = unless(&format!(
        "pg_catalog.pg_backend_pid() = {pid} AND COALESCE({MARKER}, '') IN ('', '{marker}')"
    ));
    format!(
        "; SELECT{is_free}; SET ipc_mutex.marker = '{marker}'; SELECT pg_catalog.pg_advisory_lock_shared({MARKERS}, {marker})"
    )
}

/// Ends a statement that is only good in the session with this marker. Several poolers behind one address can hide that they share sessions, and a
/// session grants its own locks again to whoever asks there.
pub fn guard(marker: Option<i32>) -> String {
    marker.map_or_else(String::new, |marker| unless(&format!("{MARKER} = '{marker}'")))
}

/// Ends the [`SESSIONS`], and tells which of them there still were.
///
/// A pooler may have seen the same cut and lend the session out any moment, so whether it [is ours](is_ours) is asked again right before the
/// signal. One of another user is not ours to end, nor can it be told from a later one without a marker:
/// while it has to do with a lock, it passes for the one it was. Where sessions `are_shared`, a busy one may be at work for another client, and is spared.
///
/// A reset could still end between that question and the signal. So a session with one of the markers `just_cut` is ended only while it waits
/// for a lock: a pooler does not reuse a session whose client has left before the answer.
pub fn terminate(are_shared: bool, just_cut: &[i32]) -> String {
    let may_end = format!(
        "a.backend_start IS NOT NULL AND (pg_catalog.pg_has_role(a.usesysid, 'USAGE') OR pg_catalog.pg_has_role('pg_signal_backend', 'USAGE')) \
         AND (NOT {are_shared} OR a.state = 'idle' OR pg_catalog.starts_with(a.query, '{WAIT}'))"
    );
    let is_due = format!(
        "(s.marker IS NULL OR s.marker <> ALL ('{{{}}}'::int[]) OR a.state = 'active' AND pg_catalog.starts_with(a.query, '{WAIT}'))",
        Vec::from_iter(just_cut.iter().map(i32::to_string)).join(",")
    );
    let is_ours = is_ours();
    format!(
        "SELECT s.place, CASE WHEN {may_end} AND {is_due} AND {is_ours} THEN pg_catalog.pg_terminate_backend(s.pid) END FROM {SESSIONS} \
         WHERE {is_ours} AND ({may_end} OR s.pid IN (SELECT l.pid FROM pg_catalog.pg_locks l \
         WHERE l.locktype = 'advisory' AND (l.classid::bigint, l.objsubid) <> ({MARKERS}, 2)))"
    )
}
