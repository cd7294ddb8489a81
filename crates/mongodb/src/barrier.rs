//! Write barriers: writes that change no record, and are sent before or after a read.
//!
//! The server confirms a write only when its write concern is met, which covers all earlier writes too. So a confirmed barrier proves those durable.

use crate::client::fault::{Failure, OUT_OF_DISK_SPACE};
use crate::client::fields;
use crate::client::hello::Role;
use crate::client::session::{ReadConcern, Session};
use crate::commands;
use bson::RawDocumentBuf;
use ipc_mutex_core::error::Kind;

/// Resolves when all writes that the server has applied are durable. A read at `majority` then shows them.
/// If the server refuses the barrier, this succeeds too. It assumes that such a server has also refused this client's earlier writes.
pub async fn await_earlier_writes(session: &mut Session) -> Result<(), Failure> {
    unless_refused(write(session, commands::empty_write()).await).map(drop)
}

/// Resolves when a standalone server has written to its journal what a read on `session` has just shown.
/// Such a server shows a write before the journal has it, so a crash could still undo the write.
pub async fn await_journal(session: &mut Session) -> Result<(), Failure> {
    match write(session, commands::empty_write()).await {
        // A user without the right to write cannot be granted a lock. So no grant depends on this read, which may go without the barrier.
        Err(failure) if failure.error.kind == Kind::Auth => Ok(()),
        outcome => outcome.map(drop),
    }
}

/// Returns the read concern for the next read, and may send a write first. Together they give the guarantee of `wanted`.
///
/// A linearizable read is slow in a replica set with one or two data-bearing members.
/// There, a majority needs the primary's journal, and the read does not flush that journal but waits for the periodic flush.
/// A write flushes the journal at once. If the write changes a document, it also proves that the server is still the primary.
/// After such a write, a read at `majority` is as good as a linearizable one.
pub async fn prepare_read(session: &mut Session, wanted: ReadConcern) -> Result<ReadConcern, Failure> {
    let needs_own_journal = session.hello.role == Role::Primary && session.hello.data_members <= 2;
    if wanted == ReadConcern::Majority || !needs_own_journal || session.connection.server.options.only_looks {
        return Ok(wanted);
    }
    let reply = unless_refused(write(session, commands::count_read()).await)?;
    Ok(match reply.and_then(|reply| fields::number(&reply, "nModified")) {
        Some(1) => ReadConcern::Majority,
        _ => wanted,
    })
}

/// Sends a barrier, and leaves `may_have_written` as it was. A barrier changes no record, so the client may still retry the call afterwards.
async fn write(session: &mut Session, command: RawDocumentBuf) -> Result<RawDocumentBuf, Failure> {
    let may_have_written = session.may_have_written;
    let outcome = session.write(command).await;
    session.may_have_written = may_have_written;
    let reply = outcome?;
    // The reply can report success although its statement was interrupted. Such a statement may not have waited for earlier writes.
    let reports = fields::children(&reply, "writeErrors").ok_or_else(|| session.unexpected())?;
    let mut failures = reports.into_iter().map(|report| session.failure(report));
    match failures.find(|failure| !is_refusal(failure)) {
        Some(failure) => Err(failure),
        None => Ok(reply),
    }
}

/// Whether the server has refused the barrier, as for a missing right to write, a full quota or a full disk.
/// Reads must still work in those cases, so they go without the barrier.
fn is_refusal(failure: &Failure) -> bool {
    failure.code == Some(OUT_OF_DISK_SPACE) || (failure.code.is_some() && failure.error.kind != Kind::Connect)
}

fn unless_refused(outcome: Result<RawDocumentBuf, Failure>) -> Result<Option<RawDocumentBuf>, Failure> {
    match outcome {
        Err(failure) if is_refusal(&failure) => Ok(None),
        outcome => outcome.map(Some),
    }
}
