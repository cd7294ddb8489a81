//! Refuses a sharded keyspace of the proxy Vitess.
//!
//! Vitess sends a `SELECT` without a table to a random shard of the session's keyspace. So `server_uuid` would change from one read to the next.
//! Each change would look like a failover and begin a grace period, in which no lock is granted.

use super::fault;
use super::script::column;
use crate::options::Options;
use ipc_mutex_backend::url::Server;
use ipc_mutex_core::error::{Kind, Result};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Row};
use std::time::Duration;

const SHARDED: &str = "is Vitess, and the URL's keyspace has several shards: name an unsharded keyspace";

/// Fails if `version` is that of Vitess, and the URL's database has several shards. Other servers get no statement.
/// A client that only looks, or has `grace=0`, ignores failovers and is not refused.
pub async fn refuse_shards(connection: &mut Conn, version: &str, peer: &str, server: &Server) -> Result<()> {
    let ignores_failovers = server.options.only_looks || Options::of(&server.options).grace == Some(Duration::ZERO);
    if ignores_failovers || !version.to_ascii_lowercase().contains("vitess") {
        return Ok(());
    }
    let shards: Vec<Row> = match connection.query("SHOW VITESS_SHARDS").await {
        Ok(rows) => rows,
        // A hosted service may deny the statement.
        Err(mysql_async::Error::Server(_)) => return Ok(()),
        Err(cause) => return Err(fault::describe(&cause, peer, server)),
    };
    // Each row is `<keyspace>/<shard>`.
    let prefix = format!("{}/", server.database.as_deref().unwrap_or_default());
    let is_own = |row: &&Row| column::<String>(row, 0).is_ok_and(|name| name.starts_with(&prefix));
    match shards.iter().filter(is_own).count() {
        0 | 1 => Ok(()),
        _ => Err(fault::at(peer, Kind::Server, SHARDED)),
    }
}
