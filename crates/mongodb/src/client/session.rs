//! A connection to a writable server after its login. It adds the concerns and the time limit to each command.

use super::connection::Connection;
use super::fault::{self, Failure};
use super::fields;
use super::hello::{self, Hello, Role};
use crate::options;
use bson::raw::cstr;
use bson::{RawDocument, RawDocumentBuf, rawdoc};
use ipc_mutex_core::error::{Error, Kind};
use std::rc::Rc;
use std::time::Duration;
use tokio::time::Instant;

/// A primary waits this long for a majority, or a third of `connect_timeout` if that is longer.
const MAJORITY_WAIT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ReadConcern {
    /// No failover undoes what the read shows. But a primary that is cut off answers with old data.
    Majority,
    /// The primary proves its office with a write.
    Linearizable,
}

pub struct Session {
    pub connection: Connection,
    pub hello: Rc<Hello>,
    /// Of the present call.
    pub deadline: Instant,
    /// Whether the present call has sent a write that may take effect.
    pub may_have_written: bool,
    /// Until a new primary has committed a write, its majority reads may miss the last writes of its predecessor.
    may_lag: bool,
}

impl Session {
    pub fn new(connection: Connection, hello: Hello, follows_election: bool, deadline: Instant) -> Self {
        Self {
            connection,
            hello: Rc::new(hello),
            deadline,
            may_have_written: false,
            may_lag: follows_election,
        }
    }

    pub fn is_standalone(&self) -> bool {
        self.hello.role == Role::Standalone
    }

    /// The server's time, in milliseconds since 1970. Fails if the server is no longer writable.
    pub async fn ping(&mut self) -> Result<u64, Failure> {
        let hello = Hello::of(&self.connection.run("admin", hello::again()).await?);
        if !hello.role.is_writable() {
            return Err(fault::at(&self.connection.host, Kind::Connect, fault::READ_ONLY).into());
        }
        Ok(hello.now.ok_or_else(|| self.unexpected())?)
    }

    /// Runs a `find` command, and follows its cursor for at most `limit` documents.
    pub async fn find(
        &mut self,
        mut command: RawDocumentBuf,
        limit: usize,
        concern: ReadConcern,
    ) -> Result<Vec<RawDocumentBuf>, Failure> {
        let collection = fields::text(&command, "find").unwrap_or_default().to_owned();
        let level = match concern {
            _ if self.is_standalone() => "local",
            ReadConcern::Majority if !self.may_lag => "majority",
            _ => "linearizable",
        };
        command.append(cstr!("readConcern"), rawdoc! { "level": level });
        command.append(cstr!("limit"), limit as i64);
        // With room to spare, the server closes the cursor in its first reply.
        command.append(cstr!("batchSize"), limit as i64 + 1);
        command.append(cstr!("maxTimeMS"), self.time_limit());
        let (mut found, mut batch) = (Vec::new(), "firstBatch");
        loop {
            let reply = self.run(command, level == "linearizable").await?;
            let part = cursor(&reply, batch).filter(|(_, documents)| found.len() + documents.len() <= limit);
            let (id, documents) = part.ok_or_else(|| self.unexpected())?;
            found.extend(documents.into_iter().map(RawDocument::to_owned));
            if id == 0 {
                self.may_lag = false;
                return Ok(found);
            }
            (command, batch) = (
                rawdoc! { "getMore": id, "collection": collection.as_str() },
                "nextBatch",
            );
        }
    }

    /// Resolves when the write, and all that the server has done before, is durable.
    pub async fn write(&mut self, mut command: RawDocumentBuf) -> Result<RawDocumentBuf, Failure> {
        let limit = self.time_limit();
        let concern = match self.is_standalone() {
            // With `majority`, a standalone server acknowledges writes that a crash then loses.
            true => rawdoc! { "w": 1, "j": true },
            false => rawdoc! { "w": "majority", "j": true, "wtimeout": limit },
        };
        command.append(cstr!("writeConcern"), concern);
        command.append(cstr!("maxTimeMS"), limit);
        self.may_have_written = true;
        self.run(command, !self.is_standalone()).await
    }

    /// The failure that an item of `writeErrors` reports.
    pub fn failure(&self, report: &RawDocument) -> Failure {
        fault::of_report(report, &self.connection.host, &self.connection.server)
    }

    pub fn unexpected(&self) -> Error {
        fault::unexpected(&self.connection.host)
    }

    async fn run(&mut self, command: RawDocumentBuf, needs_majority: bool) -> Result<RawDocumentBuf, Failure> {
        let server = self.connection.server.clone();
        let mut outcome = self.connection.run(options::database(&server), command).await;
        if let Err(failure) = &mut outcome
            && needs_majority
            && failure.is_timeout()
        {
            failure.error.message = fault::at(&self.connection.host, Kind::Connect, fault::NO_MAJORITY).message;
        }
        outcome
    }

    /// Milliseconds. The server gives up before the client does, and so can name the cause.
    fn time_limit(&self) -> i32 {
        let rest = (self.deadline - Instant::now()) * 9 / 10;
        let limit = match self.hello.role {
            Role::Primary => rest.min(MAJORITY_WAIT.max(self.connection.server.options.connect_timeout / 3)),
            // A mongos waits for the elections of its shards.
            _ => rest,
        };
        // Zero would mean no limit.
        (limit.as_millis() as i32).max(1)
    }
}

/// The id of a reply's cursor, and the documents in its field `batch`.
fn cursor<'a>(reply: &'a RawDocument, batch: &str) -> Option<(i64, Vec<&'a RawDocument>)> {
    let cursor = fields::child(reply, "cursor")?;
    fields::value(cursor, batch)?;
    Some((fields::number(cursor, "id")?, fields::children(cursor, batch)?))
}
