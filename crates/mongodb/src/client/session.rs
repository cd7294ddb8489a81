//! An authenticated connection to a writable server. It adds the read concern or write concern, and a time limit, to each read and write.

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

/// The time limit of a command on a primary, which includes the wait for a majority of the replica set to confirm it.
/// A third of `connect_timeout` applies instead if that is longer. The call's deadline can shorten either.
const MAJORITY_WAIT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ReadConcern {
    /// The read shows only writes that no failover can undo. But a former primary that is cut off from its replica set answers with stale data.
    Majority,
    /// The read is never stale: before the server answers, it proves that it is still the primary, by a write that a majority confirms.
    Linearizable,
}

pub struct Session {
    pub connection: Connection,
    pub hello: Rc<Hello>,
    /// The deadline of the call that is using this session.
    pub deadline: Instant,
    /// Whether that call has sent a write that may take effect. If so, the client must not retry the call.
    pub may_have_written: bool,
    /// Whether a read at `majority` may be stale, so that the next read must be linearizable.
    /// Until a new primary has committed a write, its majority reads may miss the last writes of the former primary.
    /// So a session starts with this flag if there has been an election since the client's first connection.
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
        // A batch size above the limit makes the server close the cursor in its first reply, which saves a `getMore`.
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

    /// Runs a write command. Resolves when that write, and all writes that the server has applied before it, are durable.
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

    /// The time limit that the server gets for a command, in milliseconds.
    /// It ends before the call's deadline, so that the caller gets the server's error, which names the cause, instead of a bare timeout.
    fn time_limit(&self) -> i32 {
        let rest = (self.deadline - Instant::now()) * 9 / 10;
        let limit = match self.hello.role {
            Role::Primary => rest.min(MAJORITY_WAIT.max(self.connection.server.options.connect_timeout / 3)),
            // Any other server gets all of `rest`. A `mongos` router needs it, because it holds a command while a shard elects a primary.
            _ => rest,
        };
        // To MongoDB, zero means no limit.
        (limit.as_millis() as i32).max(1)
    }
}

/// The id of a reply's cursor, and the documents in its field `batch`.
fn cursor<'a>(reply: &'a RawDocument, batch: &str) -> Option<(i64, Vec<&'a RawDocument>)> {
    let cursor = fields::child(reply, "cursor")?;
    fields::value(cursor, batch)?;
    Some((fields::number(cursor, "id")?, fields::children(cursor, batch)?))
}
