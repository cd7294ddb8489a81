//! Creates the table of locks. If the server refuses that, the error gives the SQL that an operator should run.

use super::client::Client;
use super::client::fault::{self, Failure};
use super::client::script::Script;
use super::options::Options;
use ipc_mutex_backend::Context;
use ipc_mutex_backend::options::Credentials;
use ipc_mutex_backend::schema::{Rights, Schema, grantee};
use ipc_mutex_backend::url::Server;
use ipc_mutex_core::error::{Condition, Error, Kind, Result};
use ipc_mutex_records::store::Channel;
use tokio::time::Instant;

const COLUMNS: &str = "(digest BINARY(32) PRIMARY KEY, space VARBINARY(16) NOT NULL, id BLOB NOT NULL, \
     version BIGINT NOT NULL, deleted_at BIGINT NOT NULL, body MEDIUMBLOB, KEY (deleted_at, space)) ENGINE=InnoDB";

/// The SQL that creates the table and grants its use, for an application's migrations.
/// It does not name the URL's database, because that name differs between environments, such as staging and production.
pub fn migration(server: &Server) -> Schema {
    let table = format!("`{}`", Options::of(&server.options).table.replace('.', "`.`"));
    schema(&table, &server.credentials, Rights::Write)
}

fn schema(table: &str, credentials: &Credentials, rights: Rights) -> Schema {
    Schema {
        notes: &["If the account has a host other than %, add that host to the GRANT."],
        definitions: vec![format!("CREATE TABLE IF NOT EXISTS {table} {COLUMNS}")],
        grants: vec![format!("GRANT {} ON {table}", rights.privileges())],
        grantee: grantee(credentials, "`"),
    }
}

pub struct Creation {
    /// The table's name in SQL: quoted, and qualified by its database.
    table: String,
    credentials: Credentials,
    only_looks: bool,
    context: Context,
}

impl Creation {
    pub fn new(table: &str, server: &Server, context: Context) -> Self {
        Self {
            table: table.to_owned(),
            credentials: server.credentials.clone(),
            only_looks: server.options.only_looks,
            context,
        }
    }

    /// Creates the table, and warns that it has done so. There is no warning if another process has created the table first.
    /// A read-only client (`only_looks`) creates nothing, and gets an error with [`Condition::TableMissing`].
    pub async fn run(&self, client: &Client, channel: Channel, deadline: Instant) -> Result<()> {
        let table = &self.table;
        if self.only_looks {
            let error = Error::new(Kind::Server, format!("the table {table} does not exist"));
            return Err(error.with_condition(Condition::TableMissing));
        }
        let script = Script::new(Vec::new(), [format!("CREATE TABLE {table} {COLUMNS}")]);
        match client.run(channel, &script, deadline).await {
            Ok(_) => {
                let page = "see docs/mysql.md#living-with-the-table in the package ipc-mutex";
                let message =
                    format!("created the table {table}, which schema tools and dumps must leave alone: {page}");
                self.context.warn("TABLE_CREATED", message);
                Ok(())
            }
            Err(failure) if failure.code == Some(fault::TABLE_EXISTS) => Ok(()),
            Err(Failure { error, .. }) if error.kind == Kind::Connect => Err(error),
            Err(Failure { error, .. }) => Err(self.advise(client, error, "cannot create", Rights::Write)),
        }
    }

    /// Replaces the message of `error` by one that gives the SQL for creating the table and granting its use.
    /// `what` is the verb of that message, such as "cannot create". It stands between the server's name and "the table of locks".
    pub fn advise(&self, client: &Client, error: Error, what: &str, needs: Rights) -> Error {
        let schema = schema(&self.table, &self.credentials, needs.advised(self.only_looks));
        let (server, sql) = (client.name(), schema.in_one_line());
        let message = format!("{server} {what} the table of locks; run: {sql}");
        Error { message, ..error }.with_condition(Condition::TableMissing)
    }
}
