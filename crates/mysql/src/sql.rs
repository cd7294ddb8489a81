//! The statements. Ids and bodies are hexadecimal literals, which no `sql_mode` or character set reads differently.
//!
//! A row's version is the server's time of its last write in microseconds, or one more than before. So it also dates the write, and
//! grows across a purge. Deleting a record only empties its row: concurrent inserts and deletes of one key deadlock in InnoDB.

use ipc_mutex_records::splice::{Piece, splice};
use ipc_mutex_records::store::{Key, Operation, Space};
use sha2::{Digest, Sha256};
use std::time::Duration;

/// The start of the statement, in microseconds since 1970, in any time zone.
const NOW: &str = "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6))";
/// How long an emptied row stays, in microseconds. It must exceed any step of the clock plus the longest wait of a statement.
const RETENTION: u64 = 600_000_000;
/// The rows of one page, and of one purge.
pub const PAGE: usize = 500;

/// The primary key, in hexadecimal. An id may be longer than an index allows.
pub fn digest(key: &Key) -> String {
    hex(&Sha256::digest(format!("{}/{}", key.space.name(), key.id)))
}

pub fn hex(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let mut text = String::with_capacity(2 * bytes.len());
    for byte in bytes {
        text.push(DIGITS[usize::from(byte >> 4)].into());
        text.push(DIGITS[usize::from(byte & 15)].into());
    }
    text
}

fn literal(text: &str) -> String {
    format!("X'{}'", hex(text.as_bytes()))
}

/// An expression for the new body that takes most of it from the `old` one, and the condition that nobody has edited that by hand.
fn spliced((old, new): (&str, &str)) -> Option<(String, String)> {
    // A damaged body was read lossily, so its offsets are not the server's.
    let pieces = splice(old, new).filter(|_| !old.contains(char::REPLACEMENT_CHARACTER))?;
    let part = |Piece { kept, added }: &Piece| {
        format!(
            "SUBSTRING(body, {}, {}), {}",
            kept.start + 1,
            kept.len(),
            literal(added)
        )
    };
    let parts = Vec::from_iter(pieces.iter().map(part)).join(", ");
    Some((format!("CONCAT({parts})"), format!(" AND LENGTH(body) = {}", old.len())))
}

/// The server's time, and the settings that make it read-only.
pub fn status() -> String {
    format!("SELECT {NOW}, @@global.read_only, @@global.innodb_read_only LIMIT 1")
}

/// Answers a row while `session` waits in a commit. A user sees its own sessions without any right.
/// After a restart, the id may be another session's, which then delays the caller only while it commits.
/// On Aurora, an idle session can keep a state such as "delayed commit ok done".
pub fn committing(session: u32) -> String {
    format!(
        "SELECT 1 FROM information_schema.processlist WHERE id = {session} AND command <> 'Sleep' \
         AND (state LIKE '%semi-sync%' OR state LIKE '%commit%') LIMIT 1"
    )
}

/// The statements for one table. Each `SELECT` has a `LIMIT`, which overrides the server's `sql_select_limit`.
pub struct Statements {
    /// Quoted, with its database.
    pub table: String,
}

impl Statements {
    pub fn new(database: &str, table: &str) -> Self {
        let parts = [database, table].map(|name| format!("`{}`", name.replace('`', "``")));
        Self { table: parts.join(".") }
    }

    /// The [`status`], and a read that a proxy cannot answer by itself.
    pub fn readiness(&self) -> [String; 2] {
        [status(), format!("SELECT 1 FROM {} LIMIT 1", self.table)]
    }

    /// If the swap took place, the reply's insert id is the new version: see `Reply::written_version`.
    /// No assignment reads a column that an earlier one has changed.
    pub fn swap(&self, operation: &Operation, digest: &str) -> Option<String> {
        let (key, swap) = (&operation.key, operation.swap.as_ref()?);
        let (table, next) = (&self.table, format!("GREATEST(version + 1, {NOW})"));
        let whole = || (swap.body.as_deref().map_or("NULL".to_owned(), literal), String::new());
        let (body, fits) = operation.long_change().and_then(spliced).unwrap_or_else(whole);
        let deleted_at = if swap.body.is_some() { "0" } else { &next };
        Some(match &swap.expect {
            Some(version) => format!(
                "UPDATE {table} SET deleted_at = {deleted_at}, version = LAST_INSERT_ID({next}), body = {body} \
                 WHERE digest = X'{digest}' AND version = {}{fits}",
                version.number
            ),
            None => format!(
                "INSERT INTO {table} (digest, space, id, version, deleted_at, body) \
                 VALUES (X'{digest}', '{}', {}, LAST_INSERT_ID({NOW}), 0, {body}) ON DUPLICATE KEY UPDATE \
                 version = IF(body IS NULL, LAST_INSERT_ID({next}), version + LAST_INSERT_ID(0)), deleted_at = 0, body = IFNULL(body, {body})",
                key.space.name(),
                literal(&key.id)
            ),
        })
    }

    /// Always changes a row, so that its commit waits for the replica. The row is empty, so a purge removes it.
    pub fn barrier(&self, id: &str) -> String {
        format!(
            "INSERT INTO {} (digest, space, id, version, deleted_at, body) VALUES (X'{}', 'sync', {}, {NOW}, {NOW}, NULL) \
             ON DUPLICATE KEY UPDATE deleted_at = {NOW}, version = GREATEST(version + 1, {NOW})",
            self.table,
            hex(&Sha256::digest(format!("sync/{id}"))),
            literal(id)
        )
    }

    /// A body is NULL if it is the `known` one of its row.
    pub fn read<'a>(&self, digests: &[String], known: impl Iterator<Item = (&'a String, &'a str)>) -> String {
        let case = |(digest, body)| {
            format!(
                "WHEN digest = X'{digest}' AND UNHEX(SHA2(body, 256)) = X'{}' THEN NULL ",
                hex(&Sha256::digest(body))
            )
        };
        let body = match String::from_iter(known.map(case)) {
            cases if cases.is_empty() => "body".to_owned(),
            cases => format!("CASE {cases}ELSE body END"),
        };
        format!(
            "SELECT digest, version, {body} FROM {} WHERE digest IN (X'{}') AND body IS NOT NULL LIMIT {}",
            self.table,
            digests.join("', X'"),
            digests.len()
        )
    }

    /// The rows that exist, and those of them that no other transaction has locked.
    pub fn lockable(&self, digests: &[String]) -> [String; 2] {
        let rows = format!(
            "SELECT digest FROM {} WHERE digest IN (X'{}') LIMIT {}",
            self.table,
            digests.join("', X'"),
            digests.len()
        );
        [rows.clone(), format!("{rows} FOR UPDATE SKIP LOCKED")]
    }

    pub fn page(&self, space: Space, after: &str) -> String {
        format!(
            "SELECT digest, version, body, id FROM {} WHERE deleted_at = 0 AND space = '{}' AND digest > X'{after}' \
             AND body IS NOT NULL ORDER BY digest LIMIT {PAGE}",
            self.table,
            space.name()
        )
    }

    /// Answers a row if the oldest record of a sample is a [leftover](ipc_mutex_records::store::Store::has_leftover).
    pub fn leftover(&self, age: Duration) -> String {
        let (records, age) = (format!("{} WHERE deleted_at = 0", self.table), age.as_micros());
        format!(
            "SELECT 1 FROM (SELECT version, body FROM (SELECT version, body FROM {records} AND space < 'mark' LIMIT {PAGE}) sample \
             ORDER BY version LIMIT 1) oldest WHERE oldest.version < {NOW} - {age} \
             AND NOT EXISTS (SELECT 1 FROM {records} AND space = 'beat' AND version >= {NOW} - {age} AND LOCATE(id, oldest.body) > 0) LIMIT 1"
        )
    }

    pub fn expired(&self) -> String {
        format!(
            "SELECT digest FROM {} WHERE deleted_at BETWEEN 1 AND {NOW} - {RETENTION} LIMIT {PAGE}",
            self.table
        )
    }

    /// By primary key: a range of `deleted_at` would lock the gaps into which swaps write.
    pub fn purge(&self, digests: &[String]) -> String {
        format!(
            "DELETE FROM {} WHERE digest IN (X'{}') AND body IS NULL AND version <= {NOW} - {RETENTION} LIMIT {PAGE}",
            self.table,
            digests.join("', X'")
        )
    }
}
