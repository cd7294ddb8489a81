//! Writes that change no record. They serve a read, by what their write concern waits for.

use crate::client::fault::{Failure, OUT_OF_DISK_SPACE};
use crate::client::fields;
use crate::client::hello::Role;
use crate::client::session::{ReadConcern, Session};
use crate::commands;
use bson::RawDocumentBuf;
use ipc_mutex_core::error::Kind;

/// Resolves when all writes that the server has applied are durable. A read at `majority` then shows them.
/// A server that refuses the user's writes has none of ours to wait for.
pub async fn await_earlier_writes(session: &mut Session) -> Result<(), Failure> {
    unless_refused(write(session, commands::empty_write()).await).map(drop)
}

/// A standalone server shows a write before its journal has it. A write on the connection of the read waits for the journal.
pub async fn await_journal(session: &mut Session) -> Result<(), Failure> {
    match write(session, commands::empty_write()).await {
        // A user who may only read gets no grant.
        Err(failure) if failure.error.kind == Kind::Auth => Ok(()),
        outcome => outcome.map(drop),
    }
}

/// Returns the concern with which the next read has the guarantee of `wanted`.
///
/// A linearizable read does not flush the primary's journal. If a majority needs that journal, the read waits for its timer.
/// A write flushes it, and also proves that the primary is in office, provided that it changes a document.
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

/// A write after which the call may still be repeated.
async fn write(session: &mut Session, command: RawDocumentBuf) -> Result<RawDocumentBuf, Failure> {
    let may_have_written = session.may_have_written;
    let outcome = session.write(command).await;
    session.may_have_written = may_have_written;
    let reply = outcome?;
    // A statement that was interrupted may not have waited for anything.
    let reports = fields::children(&reply, "writeErrors").ok_or_else(|| session.unexpected())?;
    let mut failures = reports.into_iter().map(|report| session.failure(report));
    match failures.find(|failure| !is_refusal(failure)) {
        Some(failure) => Err(failure),
        None => Ok(reply),
    }
}

/// Reads must go on without the right to write, and with a full quota or disk.
fn is_refusal(failure: &Failure) -> bool {
    failure.code == Some(OUT_OF_DISK_SPACE) || (failure.code.is_some() && failure.error.kind != Kind::Connect)
}

fn unless_refused(outcome: Result<RawDocumentBuf, Failure>) -> Result<Option<RawDocumentBuf>, Failure> {
    match outcome {
        Err(failure) if is_refusal(&failure) => Ok(None),
        outcome => outcome.map(Some),
    }
}
