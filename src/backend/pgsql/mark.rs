//! The mark of `once()`: a row in a table that the operator creates.

use super::client::fault;
use super::client::login::Login;
use super::session::control::Control;
use super::session::pool::Pool;
use crate::error::{Error, Kind, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::rc::Rc;
use tokio_postgres::error::SqlState;

pub async fn raise_direct(control: &Control, login: &Login, id: &str, period: u64) -> Result<u64> {
    let sql = statement(login, id, period);
    // Without a holder the statement is not repeated after a cut: it would find its own mark.
    let rows = control
        .commit(async |session| session.rows(&sql, &[]).await, || None)
        .await;
    let rows = rows.map_err(|error| with_advice(login, error))?;
    let previous = rows.first().and_then(|row| row.try_get(0).ok()).map(i64::cast_unsigned);
    previous.ok_or_else(|| fault::not_postgresql(&login.endpoints.current().to_string()))
}

pub async fn raise_pooled(pool: &Rc<Pool>, id: &str, period: u64) -> Result<u64> {
    let rows = pool.run(&[statement(&pool.login, id, period)]).await;
    pool.read(&rows.map_err(|error| with_advice(&pool.login, error))?, 0)
}

/// A read is the same statement, so a missing permission shows before the job runs. The id travels in Base64, because a pooled connection takes no
/// parameters. The subquery sees the row as of the statement's start; `raised` tells whether a concurrent statement came first.
fn statement(login: &Login, id: &str, period: u64) -> String {
    let table = table(login);
    let id = format!(
        "pg_catalog.convert_from(pg_catalog.decode('{}', 'base64'), 'UTF8')",
        STANDARD.encode(id)
    );
    format!(
        "WITH raised AS (INSERT INTO {table} AS mark (id, period) SELECT {id}, {period} WHERE {period} > 0 \
         ON CONFLICT (id) DO UPDATE SET period = excluded.period WHERE mark.period < excluded.period RETURNING 1) \
         SELECT GREATEST((SELECT period FROM {table} WHERE id = {id} COLLATE \"default\"), \
         CASE WHEN EXISTS (SELECT FROM raised) THEN 0 ELSE {period} END)::bigint, \
         CASE WHEN pg_catalog.current_setting('synchronous_commit') = 'off' \
         THEN pg_catalog.set_config('synchronous_commit', 'on', true) END"
    )
}

/// The URL allows no quote in the name.
fn table(login: &Login) -> String {
    format!("\"{}\"", login.options.marks.replace('.', "\".\""))
}

fn with_advice(login: &Login, error: Error) -> Error {
    let table = table(login);
    let (kind, message) = if fault::has_state(&error, &SqlState::UNDEFINED_TABLE) {
        let columns = "id text PRIMARY KEY, period bigint NOT NULL";
        (
            Kind::Server,
            format!("once() needs a table: CREATE TABLE {table} ({columns})"),
        )
    } else if fault::has_state(&error, &SqlState::INSUFFICIENT_PRIVILEGE) {
        (
            Kind::Auth,
            format!("once() needs the use of the schema, and: GRANT SELECT, INSERT, UPDATE ON {table} TO <role>"),
        )
    } else {
        return error;
    };
    Error { kind, message, ..error }
}
