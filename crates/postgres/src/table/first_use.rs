//! Protects a user who upgrades from 2.12.0, where `postgres://` meant advisory locks. Old and new processes would not exclude each other.
//!
//! A process whose URL names no kind looks for signs of advisory locks, but only while the table has no [`Tenure`](ipc_mutex_records::store::Tenure).
//! If it finds none, it writes that record. So nobody looks again, and a session that comes later cannot stop a running application.

use super::creation::run;
use super::line::Line;
use super::text::literal;
use crate::client::fault;
use crate::client::login::Login;
use crate::mutex::label;
use crate::options::Options;
use crate::scheme::kind::SPELLINGS;
use ipc_mutex_core::error::{Error, Kind, Result};
use std::rc::Rc;

/// Fails if the database has a table of marks, or if another process is connected to it for advisory locks.
pub async fn refuse_beside_advisory_locks(login: &Login, line: &Rc<Line>) -> Result<()> {
    let marks = literal(&Options::of(&login.options).marks);
    let own = literal(&format!("{} ", label::plain(&login.context.identity)));
    let signs = [
        (
            "the table",
            format!("SELECT relname FROM pg_catalog.pg_class WHERE relname = {marks} LIMIT 1"),
        ),
        // Every role sees these two columns of all sessions. Only connections for advisory locks have such a name.
        (
            "the session",
            format!(
                "SELECT application_name FROM pg_catalog.pg_stat_activity WHERE datname = pg_catalog.current_database() \
                 AND application_name LIKE 'ipc-mutex %' AND pg_catalog.strpos(application_name || ' ', {own}) <> 1 LIMIT 1"
            ),
        ),
    ];
    for (what, sql) in signs {
        let rows = match run(login, line, &sql).await {
            // A role that may not look sees no sign.
            Err(error) if fault::is_refusal(&error) => continue,
            outcome => outcome?,
        };
        if let Some(name) = rows.first().and_then(|row| row.try_get(0).ok()?) {
            let message = format!("{what} {name:?} shows that this database is used for advisory locks: {SPELLINGS}");
            return Err(Error::new(Kind::Server, message));
        }
    }
    Ok(())
}
