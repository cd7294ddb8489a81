//! The statements. They come as whole transactions, whose settings end with them. Several transactions can share a message.
//!
//! A transaction that locks rows answers only a few kilobytes, which fit the server's buffer. With a larger answer, the server would wait for
//! its client before the commit, and a client that has vanished would keep the rows locked. `statement_timeout` does not end that wait, and
//! `tcp_user_timeout` does not on every system, nor on a pooler's Unix socket.
//!
//! The statistics of this table are always out of date. After a purge they show a few rows in a large file, and the planner would then read the whole
//! table, or the whole index on `(deleted_at, key)`. So sequential scans are off, and each search either has [`LIVE`] beside one key, which suits both
//! indexes, or chooses its index by an `ORDER BY` under [`BY_INDEX`].

use super::text::{array, literal};
use crate::client::definition::quoted;
use ipc_mutex_records::splice::Piece;
use std::time::Duration;

/// How many records a page has at most.
pub const PAGE: usize = 500;
/// How many rows one purge deletes at most.
pub const PURGE: u64 = 2000;
/// How long the row of a deleted record keeps its version. A later row starts at the clock, which must have passed that version.
const TOMBSTONE_MS: u64 = 10 * 60 * 1000;

const MILLISECONDS: &str = "(pg_catalog.date_part('epoch', pg_catalog.statement_timestamp()) * 1000)::bigint";
const MICROSECONDS: &str = "(pg_catalog.date_part('epoch', pg_catalog.clock_timestamp()) * 1000000)::bigint";
/// Replaces the existing row `r`. Its version grows even if the clock was set back.
const OVERWRITE: &str = "ON CONFLICT (key) DO UPDATE SET version = GREATEST(r.version + 1, excluded.version), \
     written_at = excluded.written_at, body = excluded.body, deleted_at = excluded.deleted_at";

/// A stricter level would turn conflicts into errors. A standby refuses `READ WRITE`, so no read is stale.
pub const BEGIN: &str = "SET TRANSACTION ISOLATION LEVEL READ COMMITTED READ WRITE;";
/// A transaction is implicit until its end, so the server rolls it back after an error. PgBouncer in statement mode would answer a failed transaction
/// block by closing the connection, and hide the error. Without `BEGIN`, the server would log a warning.
const COMMIT: &str = "BEGIN; COMMIT;";
/// Only a warning tells that the wait for a synchronous standby was cancelled.
pub const DURABLE: &str = "SET LOCAL synchronous_commit = on; SET LOCAL client_min_messages = warning;";
/// For statements about many rows. Their estimates can be high enough for a JIT compilation, which takes longer than they do.
/// CockroachDB rejects these settings. The `SELECT` answers no row.
const BY_INDEX: &str = "SELECT 1 WHERE CASE WHEN pg_catalog.version() LIKE 'CockroachDB%' THEN false \
     ELSE pg_catalog.set_config('enable_sort', 'off', true) || pg_catalog.set_config('jit', 'off', true) IS NULL END;";
/// For a batch of swaps, which must be free to sort. From PostgreSQL 16 on, the join in [`packed`] would otherwise compare each key with each row.
const NO_JIT: &str = "SELECT 1 WHERE CASE WHEN pg_catalog.version() LIKE 'CockroachDB%' THEN false \
     ELSE pg_catalog.set_config('jit', 'off', true) IS NULL END;";
/// True for each row that has a body.
const LIVE: &str = "deleted_at IS NULL";

/// The only settings that outlast a transaction, and only for a direct connection. If an outage swallows our reset, the server's next keepalive probe
/// gets another. Without any answer, the server ends the session after 50 s. A pooler that was not recognized just answers the probes.
pub const KEEPALIVE: &str =
    "SET tcp_keepalives_idle = 10; SET tcp_keepalives_interval = 5; SET tcp_keepalives_count = 8";

/// How long a swap waits for a locked row. All other names of its batch wait too.
const ROW_WAIT: Duration = Duration::from_millis(500);

/// The most bytes that a swap answers as rows. The server buffers 8 kB before it writes to its socket.
const ROWS_BYTES: usize = 4096;
/// The size of such a row without its key.
const ROW_BYTES: usize = 48;

/// A swap, in stored text.
pub struct Write<'a> {
    pub key: &'a str,
    pub id: String,
    pub expect: Option<u64>,
    /// With `pieces`, the length of the stored body that they refer to.
    pub body: Option<String>,
    /// If there are any, they make the new body.
    pub pieces: Vec<Piece>,
}

/// Succeeds only on a primary.
pub fn probe() -> String {
    format!("{BEGIN} {COMMIT}")
}

/// Answers the process id of the session.
pub fn backend_pid() -> String {
    format!("{BEGIN} SET LOCAL statement_timeout = 0; SELECT pg_catalog.pg_backend_pid(); {COMMIT}")
}

/// Makes one row of the answer to `swap`: the time of all its writes, and a list with an item for each of the `keys`.
/// An item is the version less that time in microseconds, which leaves about five digits. It is empty if the swap did not take place.
fn packed(swap: &str, keys: &str) -> String {
    format!(
        "WITH swapped AS ({swap}) SELECT pg_catalog.max(s.written_at), \
         pg_catalog.string_agg(COALESCE((s.version - s.written_at * 1000)::text, ''), ',' ORDER BY k.n) \
         FROM unnest({keys}::text[]) WITH ORDINALITY k(key, n) LEFT JOIN swapped s ON s.key = k.key"
    )
}

pub struct Statements {
    /// Quoted, with the schema.
    pub table: String,
    begin: String,
    row_wait: Duration,
}

impl Statements {
    /// `name` is `schema.table`, and has no quote. A blocked statement frees its session of the pool after `limit`.
    /// Only a swap has a `lock_timeout`, so that error proves that nothing was written.
    pub fn new(name: &str, limit: Duration) -> Self {
        Self {
            table: quoted(name),
            begin: format!(
                "{BEGIN} SET LOCAL statement_timeout = {}; SET LOCAL lock_timeout = 0; SET LOCAL enable_seqscan = off;",
                limit.as_millis()
            ),
            row_wait: ROW_WAIT.min(limit / 4),
        }
    }

    fn durably(&self, statement: &str) -> String {
        format!("{} {DURABLE} {statement}; {COMMIT}", self.begin)
    }

    /// Answers key, version and time of each swap that took place. If those rows could be too large, the answer is [`packed`].
    pub fn swap(&self, writes: &[Write]) -> String {
        let swap = match writes {
            [write] if write.pieces.is_empty() => self.swap_one(write),
            _ => format!("{NO_JIT} {}", self.swap_batch(writes)),
        };
        self.durably(&format!(
            "SET LOCAL lock_timeout = {}; {swap}",
            self.row_wait.as_millis()
        ))
    }

    /// Has the effect of [`Self::swap_batch`]. The server parses and plans each statement anew, which is cheaper without the arrays.
    fn swap_one(&self, write: &Write) -> String {
        let (table, key, id) = (&self.table, literal(write.key), literal(&write.id));
        let (body, deleted_at) = match &write.body {
            Some(body) => (literal(body), "NULL"),
            None => ("NULL".to_owned(), MILLISECONDS),
        };
        match write.expect {
            Some(version) => format!(
                "UPDATE {table} SET version = GREATEST(version + 1, {MICROSECONDS}), written_at = {MILLISECONDS}, \
                 body = {body}, deleted_at = {deleted_at} WHERE {LIVE} AND key = {key} AND version = {version} AND body IS NOT NULL \
                 RETURNING key, version, written_at"
            ),
            None => format!(
                "INSERT INTO {table} AS r (key, id, version, written_at, body, deleted_at) \
                 SELECT {key}, {id}, {MICROSECONDS}, {MILLISECONDS}, {body}, {deleted_at} \
                 WHERE (SELECT t.body IS NULL FROM {table} t WHERE t.{LIVE} AND t.key = {key}) IS NOT FALSE \
                 {OVERWRITE} WHERE r.body IS NULL RETURNING key, version, written_at"
            ),
        }
    }

    /// One pass locks the rows in the order of `writes`, which all processes share, so batches cannot deadlock. The filter compares an expected
    /// version under the row's lock. It also spares most failing swaps a lock and a flush.
    fn swap_batch(&self, writes: &[Write]) -> String {
        let table = &self.table;
        let keys = array(writes.iter().map(|write| Some(write.key)));
        let ids = array(writes.iter().map(|write| Some(&write.id)));
        let versions = array(writes.iter().map(|write| write.expect.map(|number| number.to_string())));
        let bodies = array(writes.iter().map(|write| write.body.as_ref()));
        let compared = array(writes.iter().filter_map(|write| write.expect.map(|_| Some(write.key))));
        let (body, fits) = self.splices(writes);
        let mut swap = format!(
            "INSERT INTO {table} AS r (key, id, version, written_at, body, deleted_at) \
             SELECT w.key, w.id, {MICROSECONDS}, {MILLISECONDS}, {body}, CASE WHEN w.body IS NULL THEN {MILLISECONDS} END \
             FROM unnest({keys}::text[], {ids}::text[], {versions}::bigint[], {bodies}::text[]) w(key, id, expect, body) \
             WHERE CASE WHEN w.expect IS NULL THEN (SELECT t.body IS NULL FROM {table} t WHERE t.{LIVE} AND t.key = w.key) IS NOT FALSE \
             ELSE (SELECT t.body IS NOT NULL{fits} FROM {table} t WHERE t.{LIVE} AND t.key = w.key AND t.version = w.expect FOR NO KEY UPDATE) END \
             {OVERWRITE} WHERE r.body IS NULL OR r.key = ANY({compared}::text[]) \
             RETURNING key, version, written_at"
        );
        if writes.iter().map(|write| write.key.len() + ROW_BYTES).sum::<usize>() > ROWS_BYTES {
            swap = packed(&swap, &keys);
        }
        swap
    }

    /// For [`Self::swap_batch`]: the new body, and the condition that a body which is spliced was not edited by hand.
    fn splices(&self, writes: &[Write]) -> (String, String) {
        let pieces = || {
            writes
                .iter()
                .flat_map(|write| write.pieces.iter().map(|piece| (write.key, piece)))
        };
        if pieces().next().is_none() {
            return ("w.body".to_owned(), String::new());
        }
        let table = &self.table;
        let keys = array(pieces().map(|(key, _)| Some(key)));
        let starts = array(pieces().map(|(_, piece)| Some((piece.kept.start + 1).to_string())));
        let sizes = array(pieces().map(|(_, piece)| Some(piece.kept.len().to_string())));
        let added = array(pieces().map(|(_, piece)| Some(&piece.added)));
        let spliced = array(
            writes
                .iter()
                .filter(|write| !write.pieces.is_empty())
                .map(|write| Some(write.key)),
        );
        let body = format!(
            "COALESCE((SELECT pg_catalog.string_agg(pg_catalog.substr(t.body, p.start, p.size) || p.added, '' ORDER BY p.n) FROM {table} t, \
             unnest({keys}::text[], {starts}::int[], {sizes}::int[], {added}::text[]) WITH ORDINALITY p(key, start, size, added, n) \
             WHERE t.{LIVE} AND t.key = w.key AND p.key = w.key), w.body)"
        );
        let fits = format!(" AND (w.key <> ALL({spliced}::text[]) OR pg_catalog.octet_length(t.body)::text = w.body)");
        (body, fits)
    }

    /// Answers one list with the positions, from 0, of the keys whose rows another transaction has locked. An empty list is NULL.
    pub fn locked(&self, keys: &[String]) -> String {
        let Self { begin, table, .. } = self;
        let keys = array(keys.iter().map(Some));
        let rows = format!("SELECT key FROM {table} WHERE key = ANY({keys}::text[])");
        format!(
            "{begin} {BY_INDEX} SELECT pg_catalog.string_agg((k.n - 1)::text, ',' ORDER BY k.n) FROM unnest({keys}::text[]) WITH ORDINALITY k(name, n) \
             WHERE k.name = ANY(ARRAY({rows} AND key <> ALL(ARRAY({rows} ORDER BY key FOR NO KEY UPDATE SKIP LOCKED)) ORDER BY key)); BEGIN; ROLLBACK;"
        )
    }

    /// Answers key, version, time and body of each record, and then the server's time. A body is NULL if it is among the `known` ones.
    ///
    /// This follows the commit of the swaps. So a conflict shows the winner's write, and a client that reads slowly blocks no row.
    pub fn read(&self, keys: &[String], known: &[String]) -> String {
        let Self { begin, table, .. } = self;
        let (settings, search, order) = match keys {
            [key] => ("", format!("{LIVE} AND key = {}", literal(key)), ""),
            _ => (
                BY_INDEX,
                format!("key = ANY({}::text[])", array(keys.iter().map(Some))),
                " ORDER BY key",
            ),
        };
        let body = match known {
            [] => "body".to_owned(),
            _ => format!(
                "CASE WHEN key || pg_catalog.sha256(pg_catalog.convert_to(body, 'UTF8'))::text <> ALL({}::text[]) THEN body END",
                array(known.iter().map(Some))
            ),
        };
        format!(
            "{begin} {settings} SELECT key, version, written_at, {body} FROM {table} WHERE {search} AND body IS NOT NULL{order}; \
             SELECT {MILLISECONDS}; {COMMIT}"
        )
    }

    /// Answers as [`Self::read`], with the id as a further column. The character `0` follows `/`.
    pub fn list(&self, space: &str, after: Option<&str>) -> String {
        let Self { begin, table, .. } = self;
        let after = literal(after.unwrap_or(space));
        format!(
            "{begin} {BY_INDEX} SELECT key, version, written_at, body, id FROM {table} \
             WHERE {LIVE} AND key > {after} AND key < '{space}0' AND body IS NOT NULL ORDER BY deleted_at, key LIMIT {PAGE}; \
             SELECT {MILLISECONDS}; {COMMIT}"
        )
    }

    /// Answers 1 if the oldest record of a sample is a [leftover](ipc_mutex_records::store::Store::has_leftover), and else 0. Marks and reservations sort behind all others.
    pub fn leftover(&self, age: Duration) -> String {
        let Self { begin, table, .. } = self;
        let (records, age) = (format!("{table} WHERE {LIVE} AND body IS NOT NULL"), age.as_millis());
        format!(
            "{begin} {BY_INDEX} WITH sample AS (SELECT written_at, body FROM {records} AND key < 'mark' ORDER BY deleted_at, key LIMIT {PAGE}) \
             SELECT pg_catalog.count(*) FROM (SELECT * FROM sample WHERE written_at = (SELECT pg_catalog.min(written_at) FROM sample) LIMIT 1) oldest \
             WHERE written_at < {MILLISECONDS} - {age} \
             AND NOT EXISTS (SELECT 1 FROM {records} AND key > 'beat' AND key < 'beat0' AND written_at >= {MILLISECONDS} - {age} \
             AND pg_catalog.strpos(oldest.body, id) > 0); {COMMIT}"
        )
    }

    /// Answers the number of deleted rows. Waits for no row and no flush.
    /// A `DELETE` has no `ORDER BY`, so a bound on `deleted_at` keeps it to these rows in either index.
    pub fn purge(&self) -> String {
        let Self { begin, table, .. } = self;
        let limit = format!("({MILLISECONDS} - {TOMBSTONE_MS})");
        format!(
            "{begin} {BY_INDEX} SET LOCAL synchronous_commit = off; WITH expired AS (\
             SELECT key, deleted_at FROM {table} WHERE deleted_at < {limit} AND version < {limit} * 1000 AND body IS NULL \
             ORDER BY deleted_at LIMIT {PURGE} FOR UPDATE SKIP LOCKED), \
             purged AS (DELETE FROM {table} WHERE key = ANY(ARRAY(SELECT key FROM expired)) \
             AND deleted_at <= (SELECT pg_catalog.max(deleted_at) FROM expired) RETURNING written_at) SELECT pg_catalog.count(*) FROM purged; {COMMIT}"
        )
    }
}
